{{- define "plasma.labels" -}}
app.kubernetes.io/name: plasma
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The domain in which each pod has its name. */}}
{{- define "plasma.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The config of every node. cluster.nodes and cluster.secret come from the environment. */}}
{{- define "plasma.config" -}}
{{- mergeOverwrite (deepCopy .Values.config) (include "plasma.fixedConfig" . | fromYaml) | toYaml }}
{{- end }}

{{- define "plasma.fixedConfig" -}}
cluster: { name: {{ quote .Release.Name }} }
node: ${POD_NAME}
data: /var/lib/plasma/data
access: iam
client: { host: 0.0.0.0, port: 2379, advertise: "${POD_NAME}.{{ include "plasma.domain" . }}" }
http: { host: 0.0.0.0, port: 8081, advertise: "${POD_NAME}.{{ include "plasma.domain" . }}" }
{{- if .Values.config.users }}
users: { host: 0.0.0.0, port: 2381 }
{{- end }}
tls: { cert: /etc/plasma-tls/tls.crt, key: /etc/plasma-tls/tls.key, ca: /etc/plasma-tls/ca.crt }
links:
  host: 0.0.0.0
  port: 24791
  bootstrap:
    {{- range until (int .Values.replicas) }}
    - {{ $.Release.Name }}-{{ . }}.{{ include "plasma.domain" $ }}:24791
    {{- end }}
{{- end }}

{{/* The start of an object that belongs to the volumes: it never changes, and outlives the release. */}}
{{- define "plasma.permanent" -}}
apiVersion: v1
immutable: true
metadata:
  name: {{ .root.Release.Name }}-{{ .suffix }}
  labels: {{- include "plasma.labels" .root | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
{{- end }}
