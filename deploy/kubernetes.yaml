# Keva as a StatefulSet, for any namespace. docs/containers.md says how to make the image and the
# secret "keva". `deno task manifest` writes this file from the chart in deploy/helm/keva.

apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: keva
  labels:
    app.kubernetes.io/name: keva
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: keva }
---
# By this name the replicas find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: keva-nodes
  labels:
    app.kubernetes.io/name: keva
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: keva }
  ports:
    - { name: nodes, port: 3811, targetPort: nodes }
    - { name: replicas, port: 3821, targetPort: replicas }
---
# This name exists while some pod is ready and not deleted. The hook preStop asks for it.
apiVersion: v1
kind: Service
metadata:
  name: keva-ready
  labels:
    app.kubernetes.io/name: keva
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: keva }
  ports:
    - { name: replicas, port: 3821, targetPort: replicas }
---
# For clients: https://keva:3801
apiVersion: v1
kind: Service
metadata:
  name: keva
  labels:
    app.kubernetes.io/name: keva
spec:
  selector: { app.kubernetes.io/name: keva }
  ports:
    - { name: clients, port: 3801, targetPort: clients }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: keva
  labels:
    app.kubernetes.io/name: keva
  # Tells the chart whether an upgrade replaces the pods.
  annotations:
    keva/pod-checksum: "068b468d8575c48e812088d75d68bab9be6f48f2c50cf30b69c423bf30ed56c4"
spec:
  # At least --size, which stays as it is when you scale.
  replicas: 3
  serviceName: keva-nodes
  # No replica is ready before the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: keva }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: keva
    spec:
      # The variables for the service "keva", such as KEVA_PORT, would be taken for settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # How long preStop may wait for a pod that is down. Otherwise a stop takes seconds.
      terminationGracePeriodSeconds: 86400
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: keva }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: keva }
      containers:
        - name: keva
          image: registry.example.com/keva:0.5.0
          args:
            - replica
            - --dns=keva-nodes.$(NAMESPACE).svc.cluster.local
            - --size=3
            - --secret-file=/etc/keva/secret
            - --admin-token-file=/etc/keva/admin-token
            # Below the root of the volume, so that a recovery can replace it.
            - --working-directory=/var/lib/keva/data
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # The names of the service for clients, which go into the certificates.
            - name: KEVA_HTTP_HOSTS
              value: keva,keva.$(NAMESPACE),keva.$(NAMESPACE).svc,keva.$(NAMESPACE).svc.cluster.local
            # kubectl port-forward connects to localhost. A replica whose address is IPv6 takes
            # this as "::".
            - name: KEVA_NETWORK_LISTEN
              value: 0.0.0.0
            # A large revert needs temporary files, and only the volume is writable.
            - name: TMPDIR
              value: /var/lib/keva
          ports:
            - { name: clients, containerPort: 3801 }
            - { name: nodes, containerPort: 3811 }
            - { name: replicas, containerPort: 3821 }
          # The port for clients opens when the replica is a member, which may have to wait for the
          # others. Until then, it is restarted only once a day.
          startupProbe:
            httpGet: { scheme: HTTPS, port: clients, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 43200
            terminationGracePeriodSeconds: 40
          livenessProbe:
            httpGet: { scheme: HTTPS, port: clients, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A process that hangs ignores SIGTERM.
            terminationGracePeriodSeconds: 40
          readinessProbe:
            httpGet: { scheme: HTTPS, port: clients, path: /readyz }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          # An update deletes a pod even while another is down, and ignores the disruption budget. So
          # a deleted replica keeps voting while the others need it. It stops at once if it has no
          # quorum anyway, if a cluster of size 1 has no third voter, or if no pod is left to serve.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                      size=3
                      until said=$(keva drain --working-directory=/var/lib/keva/data --timeout=8 2>&1); do
                        case $size:$said in
                          1:*" of "[12]" nodes "*) false ;;
                          *"without keva-"*) getent hosts "keva-ready.$NAMESPACE.svc.cluster.local." ;;
                          *) false ;;
                        esac > /dev/null || { echo "$said" >&2; exit 1; }
                        sleep 2
                      done
                      echo "$said"
          # All keys are in memory, and their quota follows from this limit: 1 GiB holds 188 MiB.
          # Without a limit, a replica would count on all the memory of its machine.
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/keva }
            - { name: secret, mountPath: /etc/keva, readOnly: true }
      volumes:
        # Pods wait until this secret exists; see "The secret" in docs/containers.md.
        - name: secret
          # 0440, in a form that all versions of YAML read alike.
          secret: { secretName: "keva", defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
