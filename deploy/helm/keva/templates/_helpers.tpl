{{- define "keva.name" -}}
{{ .Release.Name }}{{ if not (contains .Chart.Name .Release.Name) }}-{{ .Chart.Name }}{{ end }}
{{- end }}

{{- /*
A selector cannot change, and that of kubernetes.yaml has only this label. So its value tells
releases apart: with the usual second label, the release "keva" would select the pods of all others.
*/}}
{{- define "keva.selector" -}}
app.kubernetes.io/name: {{ include "keva.name" . }}
{{- end }}

{{- /* It ends with the labels, so that an object can add its own. */}}
{{- define "keva.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{ include "keva.selector" . }}
{{- end }}

{{- /* The function "default" would replace 0 too. */}}
{{- define "keva.replicas" -}}
{{ kindIs "invalid" .Values.replicas | ternary .Values.size .Values.replicas }}
{{- end }}

{{- define "keva.secretName" -}}
{{ .Values.existingSecret | default (include "keva.name" .) }}
{{- end }}

{{- define "keva.accountName" -}}
{{- $account := .Values.serviceAccount -}}
{{ if $account.name }}{{ $account.name }}{{ else if $account.create }}{{ include "keva.name" . }}{{ end }}
{{- end }}

{{- /*
The pods that this upgrade replaces, as JSON: those that are `down`, and of the ready ones the `next`,
with those that are `stillDown` when Kubernetes gets to it. It begins with the highest number.
*/}}
{{- define "keva.outdated" -}}
{{- $name := include "keva.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $isChanged := ne (dig "metadata" "annotations" "keva/pod-checksum" "" $set) (include "keva.pod" . | sha256sum) }}
{{- $found := dict "isChanged" $isChanged "down" list }}
{{- range until (int (include "keva.replicas" .)) }}
  {{- with lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
    {{- $isReady := false }}
    {{- range dig "status" "conditions" list . }}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}
    {{- end }}
    {{- $revision := dig "metadata" "labels" "controller-revision-hash" "" . }}
    {{- if and $isReady (not .metadata.deletionTimestamp) }}
      {{- $_ := set $found "next" .metadata.name }}
      {{- $_ := set $found "stillDown" $found.down }}
    {{- else if or $isChanged (ne $revision (dig "status" "updateRevision" "" $set)) }}
      {{- $_ := set $found "down" (append $found.down .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $found }}
{{- end }}
