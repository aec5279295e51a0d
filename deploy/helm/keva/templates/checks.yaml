{{- /* Refuses values that would break a cluster, where the schema cannot. It renders nothing. */}}
{{- $name := include "keva.name" . }}
{{- $size := int .Values.size }}
{{- $replicas := int (include "keva.replicas" .) }}

{{- /* Kubernetes accepts a StatefulSet with a longer name, but then cannot label its pods. */}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
  {{- fail (printf "the name %s must begin with a letter, and have at most 52 letters, digits and hyphens; choose another name for the release" $name) }}
{{- end }}

{{- if and $replicas (lt $replicas $size) }}
  {{- fail (printf "replicas is %d, but all %d initial members must run; raise it, or lower size if the cluster is new" $replicas $size) }}
{{- end }}

{{- $memory := .Values.resources.limits.memory }}
{{- $unit := get (dict "M" 1e6 "Mi" 1048576 "G" 1e9 "Gi" 1073741824) (regexFind "[A-Za-z]+" $memory) }}
{{- if and $unit (lt (mulf (regexFind "[0-9.]+" $memory) $unit) 268435456.0) }}
  {{- fail (printf "resources.limits.memory is %s, but a node needs at least 256Mi; raise it" $memory) }}
{{- end }}

{{- range $key, $value := .Values.backup }}
  {{- if and $value (not $.Values.backup.to) }}
    {{- fail (printf "backup.%s is set, but there would be no backups; set backup.to" $key) }}
  {{- end }}
{{- end }}

{{- /* Kubernetes refuses this change too, but does not say what to do. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- range (first .spec.template.spec.containers).args }}
    {{- if and (hasPrefix "--size=" .) (ne . (printf "--size=%d" $size)) }}
      {{- fail (printf "%s has %s, which cannot change; keep it, and set replicas to add pods" $name (trimPrefix "--" .)) }}
    {{- end }}
  {{- end }}
  {{- /* Where the field maxUnavailable exists, Kubernetes itself waits for pods that are down. */}}
  {{- $strategy := .spec.updateStrategy }}
  {{- $isRash := and (eq $strategy.type "RollingUpdate") (not (dig "rollingUpdate" "maxUnavailable" "" $strategy)) }}
  {{- $pods := include "keva.outdated" $ | fromJson }}
  {{- if and $isRash $pods.isChanged $pods.stillDown }}
    {{- fail (printf "this upgrade would stop %s while %s is not ready; repeat it when all pods are. If they need this upgrade to get ready, first run this, which leaves the pods running:\n  kubectl --namespace %s delete statefulset %s --cascade=orphan" $pods.next (first $pods.stillDown) $.Release.Namespace $name) }}
  {{- end }}
{{- else }}
  {{- /* The volumes outlast a release, and their members would miss those that are left out. */}}
  {{- $count := max $size $replicas }}
  {{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-%d" $name $count) }}
    {{- $former := int (dig "metadata" "annotations" "keva/size" "3" .) }}
    {{- if gt $former $count }}
      {{- fail (printf "the claim %s is from a cluster with size=%d; set that size, or delete all its claims for a new, empty cluster" .metadata.name $former) }}
    {{- end }}
  {{- end }}
{{- end }}
