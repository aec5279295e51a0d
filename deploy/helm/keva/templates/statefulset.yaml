{{- $name := include "keva.name" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "keva.metadata" . | nindent 2 }}
  # Tells the chart whether an upgrade replaces the pods.
  annotations:
    keva/pod-checksum: {{ include "keva.pod" . | sha256sum | quote }}
spec:
  # At least --size, which stays as it is when you scale.
  replicas: {{ include "keva.replicas" . }}
  serviceName: {{ $name }}-nodes
  # No replica is ready before the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { {{ include "keva.selector" . }} }
  template:
    {{- include "keva.pod" . }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- /*
        A smaller size would stop members that the quorum needs. Kubernetes refuses changes to this
        template, so the annotation also stops tools that cannot run the lookups of checks.yaml.
        The size 3 has none, because the claims of kubernetes.yaml have none.
        */}}
        {{- if ne (int .Values.size) 3 }}
        annotations: { keva/size: {{ quote .Values.size }} }
        {{- end }}
      spec:
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: {{ .Values.storage.size }} }

{{- define "keva.pod" }}
    {{- $name := include "keva.name" . }}
    metadata:
      labels: {{- merge (include "keva.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- if or .Values.podAnnotations .Values.serviceAccount.annotations }}
      annotations:
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
        # A pod gets its role when it is created, so another role must replace the pods.
        checksum/service-account: {{ toJson .Values.serviceAccount.annotations | sha256sum | quote }}
      {{- end }}
    spec:
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with include "keva.accountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      # The variables for the service "keva", such as KEVA_PORT, would be taken for settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # How long preStop may wait for a pod that is down. Otherwise a stop takes seconds.
      terminationGracePeriodSeconds: 86400
      securityContext:
        runAsNonRoot: true
        {{- /* OpenShift assigns these from the range of the namespace, and refuses others. */}}
        {{- if not (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        {{- end }}
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spread.hosts "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { {{ include "keva.selector" . }} }
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { {{ include "keva.selector" . }} }
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          {{- if eq .Values.spread.zones "required" }}
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          {{- else }}
          whenUnsatisfiable: ScheduleAnyway
          {{- end }}
          labelSelector:
            matchLabels: { {{ include "keva.selector" . }} }
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: keva
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          args:
            - replica
            - --dns={{ $name }}-nodes.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
            - --size={{ .Values.size }}
            - --secret-file=/etc/keva/secret
            - --admin-token-file=/etc/keva/admin-token
            # Below the root of the volume, so that a recovery can replace it.
            - --working-directory=/var/lib/keva/data
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # The names of the service for clients, which go into the certificates.
            - name: KEVA_HTTP_HOSTS
              value: {{ $name }},{{ $name }}.$(NAMESPACE),{{ $name }}.$(NAMESPACE).svc,{{ $name }}.$(NAMESPACE).svc.{{ .Values.clusterDomain }}
                {{- range .Values.extraHosts }},{{ . }}{{ end }}
            # kubectl port-forward connects to localhost. A replica whose address is IPv6 takes
            # this as "::".
            - name: KEVA_NETWORK_LISTEN
              value: 0.0.0.0
            # A large revert needs temporary files, and only the volume is writable.
            - name: TMPDIR
              value: /var/lib/keva
            {{- range $key, $value := omit .Values.backup "existingSecret" }}
            {{- if $value }}
            - name: KEVA_BACKUP_{{ snakecase $key | upper }}
              value: {{ join "," $value | quote }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.backup.existingSecret }}
          # Without this secret, backups fail and say so, but the replica still starts.
          envFrom:
            - secretRef: { name: {{ quote . }}, optional: true }
          {{- end }}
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
                      size={{ int .Values.size }}
                      until said=$(keva drain --working-directory=/var/lib/keva/data --timeout=8 2>&1); do
                        case $size:$said in
                          1:*" of "[12]" nodes "*) false ;;
                          *"without {{ $name }}-"*) getent hosts "{{ $name }}-ready.$NAMESPACE.svc.{{ .Values.clusterDomain }}." ;;
                          *) false ;;
                        esac > /dev/null || { echo "$said" >&2; exit 1; }
                        sleep 2
                      done
                      echo "$said"
          # All keys are in memory, and their quota follows from this limit: 1 GiB holds 188 MiB.
          # Without a limit, a replica would count on all the memory of its machine.
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/keva }
            - { name: secret, mountPath: /etc/keva, readOnly: true }
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        # Pods wait until this secret exists; see "The secret" in docs/containers.md.
        - name: secret
          # 0440, in a form that all versions of YAML read alike.
          secret: { secretName: {{ include "keva.secretName" . | quote }}, defaultMode: 288 }
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
