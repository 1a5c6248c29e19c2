apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "plasma.labels" . | nindent 4 }}
spec:
  selector: {{- include "plasma.labels" . | nindent 4 }}
  ports:
    - { name: client, port: 2379 }
    - { name: http, port: 8081 }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "plasma.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # No member is ready before it has found the others.
  publishNotReadyAddresses: true
  selector: {{- include "plasma.labels" . | nindent 4 }}
  ports:
    - { name: links, port: 24791, protocol: UDP }
    {{- if (.Values.config.links).tcp }}
    - { name: links-tcp, port: 24791 }
    {{- end }}
{{- if .Values.config.users }}
---
# Separate, so that exposing it exposes no other port.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-users
  labels: {{- include "plasma.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.usersService.annotations }}
spec:
  type: {{ .Values.usersService.type }}
  selector: {{- include "plasma.labels" . | nindent 4 }}
  ports:
    - { name: users, port: 2381 }
{{- end }}
