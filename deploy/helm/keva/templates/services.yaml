{{- $name := include "keva.name" . -}}
# By this name the replicas find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- include "keva.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { {{ include "keva.selector" . }} }
  ports:
    - { name: nodes, port: 3811, targetPort: nodes }
    - { name: replicas, port: 3821, targetPort: replicas }
---
# This name exists while some pod is ready and not deleted. The hook preStop asks for it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ready
  {{- include "keva.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  selector: { {{ include "keva.selector" . }} }
  ports:
    - { name: replicas, port: 3821, targetPort: replicas }
---
# For clients: https://{{ $name }}:3801
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "keva.metadata" . | nindent 2 }}
spec:
  selector: { {{ include "keva.selector" . }} }
  ports:
    - { name: clients, port: 3801, targetPort: clients }
