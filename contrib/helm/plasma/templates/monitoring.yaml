{{- $labels := merge (include "plasma.labels" . | fromYaml) .Values.monitoring.labels }}
{{- with .Values.monitoring.tokenSecret }}
---
# It also scrapes the pods that are not ready.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $.Release.Name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "plasma.labels" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      authorization:
        credentials: { name: {{ . }}, key: token }
      {{- if dig "http" "tls" true $.Values.config }}
      scheme: https
      tlsConfig:
        serverName: {{ $.Release.Name }}
        ca:
          secret: { name: {{ include "plasma.tlsSecret" $ }}, key: ca.crt }
      {{- end }}
{{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name }}
  labels: {{ toJson $labels }}
spec: {{ fromYaml . | toJson }}
{{- end }}
