apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "plasma.labels" . | nindent 4 }}
spec:
  # Three members can do without only one, and larger clusters keep a margin for a failure.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "plasma.labels" . | nindent 6 }}
