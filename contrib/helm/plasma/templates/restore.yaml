{{- with .Values.backups.restore }}
{{- $name := $.Release.Name }}
{{- $isInBucket := hasPrefix "s3://" . }}
{{- if not (or $isInBucket $.Values.backups.claim) }}
{{- fail "backups.restore names a file on backups.claim, so set that too, or give an s3:// URL" }}
{{- end }}
{{- if and $.Release.IsUpgrade (not (lookup "batch/v1" "Job" $.Release.Namespace (printf "%s-restore" $name))) }}
{{- fail "a restore creates a new cluster; use helm install, with another name or after deleting the old volumes" }}
{{- end }}
# The StatefulSet's first pod takes it over by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels: {{- include "plasma.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "plasma.dataClaim" $ | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels: {{- include "plasma.labels" $ | nindent 4 }}
spec:
  backoffLimit: 2
  template:
    spec:
      {{- toYaml $.Values.pod | nindent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - {{- include "plasma.container" $ | nindent 10 }}
            - { name: POD_NAME, value: {{ $name }}-0 }
          args: {{ concat (list "restore" ($isInBucket | ternary . (printf "/backups/%s" .)) "--config" "node.yaml" "--reason" "helm install") $.Values.backups.restoreFlags | toJson }}
      volumes: {{- include "plasma.volumes" $ | nindent 8 }}
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $name }}-0 }
{{- end }}
