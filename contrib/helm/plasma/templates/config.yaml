{{- if not (regexMatch "^[a-z][a-z0-9-]{0,29}$" .Release.Name) }}
{{- fail "the release's name is part of the nodes' names; use a letter and up to 29 letters, digits and dashes" }}
{{- end }}
{{- if not (has (int .Values.replicas) (list 1 3 5 7 9)) }}
{{- fail "replicas must be 1, 3, 5, 7 or 9" }}
{{- end }}
{{- $replicas := int .Values.replicas }}
{{- $nodes := list }}
{{- range until (int (.Values.initialReplicas | default $replicas)) }}
{{- $nodes = append $nodes (printf "%s-%d" $.Release.Name .) }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-members" .Release.Name) }}
{{- $nodes = fromJsonArray .data.nodes }}
{{- end }}
{{- $before := len $nodes }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $before = int .spec.replicas }}
{{- end }}
{{- if and (lt $replicas $before) (ne (int .Values.shrinkFrom) $before) }}
{{- fail (printf "the cluster has %d members, and could lose its majority with only %d pods; first remove the others with plasma member remove, and then set shrinkFrom to %d" $before $replicas $before) }}
{{- end }}
{{- if and (gt $replicas $before) (ne (int .Values.shrinkFrom) 0) }}
{{- fail "set shrinkFrom to 0, or its old value would confirm the next shrinking in advance" }}
{{- end }}
# The initial members. With another list, a pod with an empty volume could start a second cluster.
kind: ConfigMap
{{ include "plasma.permanent" (dict "root" . "suffix" "members") }}
data:
  nodes: {{ toJson $nodes | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "plasma.labels" . | nindent 4 }}
data:
  node.yaml: | {{- include "plasma.config" . | nindent 4 }}
