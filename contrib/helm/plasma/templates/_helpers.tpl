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
join: { ticketFile: "/etc/plasma-tickets/${POD_NAME}" }
{{- $labels := dig "flare" "labels" (list) .Values.config }}
{{- if not (regexMatch "(^|,)zone=" (join "," $labels)) }}
# A label without a value is ignored, as on a machine without a zone.
flare: { labels: {{ prepend $labels "zone=${POD_ZONE:-}" | toJson }} }
{{- end }}
client: { host: {{ quote .Values.listenHost }}, port: 2379, advertise: "${POD_NAME}.{{ include "plasma.domain" . }}" }
http: { host: {{ quote .Values.listenHost }}, port: 8081, advertise: "${POD_NAME}.{{ include "plasma.domain" . }}" }
{{- if .Values.config.users }}
users: { host: {{ quote .Values.listenHost }}, port: 2381 }
{{- end }}
{{- if .Values.backups.claim }}
backup: { directory: /backups }
{{- end }}
tls: { cert: /etc/plasma-tls/tls.crt, key: /etc/plasma-tls/tls.key, ca: /etc/plasma-tls/ca.crt }
links:
  host: {{ quote .Values.listenHost }}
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

{{- define "plasma.tlsSecret" -}}
{{ .Values.tlsSecret | default (printf "%s-tls" .Release.Name) }}
{{- end }}

{{- define "plasma.dataClaim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.storage.size }} }
{{- end }}

{{/* What the container of a node and that of a restore share. It ends within `env`, which lacks POD_NAME. */}}
{{- define "plasma.container" -}}
name: plasma
image: {{ required "set image to one that was built from contrib/docker/Dockerfile" .Values.image | quote }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  - { name: data, mountPath: /var/lib/plasma }
  - { name: config, mountPath: /etc/plasma }
  - { name: tls, mountPath: /etc/plasma-tls }
  - { name: tickets, mountPath: /etc/plasma-tickets }
  - { name: tmp, mountPath: /tmp }
  {{- if .Values.backups.claim }}
  - { name: backups, mountPath: /backups }
  {{- end }}
envFrom: {{ toJson .Values.envFrom }}
env:
  - name: PLASMA_CLUSTER_NODES
    valueFrom:
      configMapKeyRef: { name: {{ .Release.Name }}-members, key: nodes }
  - name: PLASMA_CLUSTER_SECRET
    valueFrom:
      secretKeyRef: { name: {{ .Values.clusterSecret | default (printf "%s-cluster" .Release.Name) }}, key: secret }
{{- end }}

{{/* All but the data. */}}
{{- define "plasma.volumes" -}}
- name: config
  configMap: { name: {{ .Release.Name }} }
- name: tls
  secret: { secretName: {{ include "plasma.tlsSecret" . }} }
# A pod that joins, or replaces a member, has its ticket under its own name.
- name: tickets
  secret: { secretName: {{ .Release.Name }}-tickets, optional: true }
# For effects. The node needs none.
- name: tmp
  emptyDir: {}
{{- with .Values.backups.claim }}
- name: backups
  persistentVolumeClaim: { claimName: {{ . }} }
{{- end }}
{{- end }}
