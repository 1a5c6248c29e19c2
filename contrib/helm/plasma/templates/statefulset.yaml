{{- $name := .Release.Name }}
{{- /* Fewer than three nodes can never do without one. */}}
{{- $wait := ge (int .Values.replicas) 3 | ternary (int .Values.okToStopSeconds) 0 }}
{{- /* With five replicas of everything, a pod also waits until the previous one is back. */}}
{{- $spare := and (ge (int .Values.replicas) 5) (has (dig "flare" "replicas" "auto" .Values.config | toString) (list "auto" "5" "7" "9")) | ternary 1 0 }}
{{- $scheme := dig "http" "tls" true .Values.config | ternary "HTTPS" "HTTP" }}
{{- if and (eq $scheme "HTTPS") (eq (dig "tls" "clientAuth" "required" .Values.config) "required") }}
{{- fail "probes have no client certificate; set config.http.tls to false, or config.tls.clientAuth to optional" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "plasma.labels" . | nindent 4 }}
spec:
  # Nodes that started before a restore would form an empty cluster.
  replicas: {{ if .Values.backups.restore }}0{{ else }}{{ .Values.replicas }}{{ end }}
  serviceName: {{ $name }}-members
  # The first start waits for all members, and later ones for a majority.
  podManagementPolicy: Parallel
  # Lets regions catch up before an update stops the next pod.
  minReadySeconds: 15
  selector:
    matchLabels: {{- include "plasma.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "plasma.labels" . | nindent 8 }}
      annotations:
        # Some settings need a restart.
        checksum/config: {{ include "plasma.config" . | sha256sum }}
    spec:
      {{- toYaml .Values.pod | nindent 6 }}
      automountServiceAccountToken: false
      # A Service named plasma-client would set PLASMA_CLIENT_PORT.
      enableServiceLinks: false
      # A pod first waits until it may stop. After its effects, its node hands over its leaderships and closes its store.
      terminationGracePeriodSeconds: {{ add 15 $wait (div (add 999 (int .Values.config.limits.stopEffectsMs)) 1000) }}
      {{- if not .Values.pod.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: {{ eq . "kubernetes.io/hostname" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "plasma.labels" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      containers:
        - {{- include "plasma.container" . | nindent 10 }}
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # Kubernetes copies this label from the pod's machine, by default since version 1.35.
            - name: POD_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            # Not a value of the chart, because a rolling update while a member is down would cost the quorum.
            - name: REJOIN
              valueFrom:
                configMapKeyRef: { name: {{ $name }}-rejoin, key: node, optional: true }
          # Kubernetes leaves $(REJOIN) as it is while the variable is not set, and that names no node.
          args: [node, --config, node.yaml, --rejoin-if-empty, $(REJOIN)]
          {{- if $wait }}
          # Keeps the node running while another one is down, or its regions are still catching up.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, 'plasma ok-to-stop "$POD_NAME" --at node.yaml --spare {{ $spare }} --wait --timeout {{ $wait }}']
          {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: http, containerPort: 8081 }
            - { name: links, containerPort: 24791, protocol: UDP }
            {{- if .Values.config.users }}
            - { name: users, containerPort: 2381 }
            {{- end }}
          # The port opens after the store has recovered, which may take an hour.
          startupProbe:
            tcpSocket: { port: http }
            periodSeconds: 2
            failureThreshold: 1800
          # A restart does not help a node that waits for its peers or catches up, so it only has to answer.
          livenessProbe:
            httpGet: { port: http, scheme: {{ $scheme }}, path: "/livez?exclude=serializable_read" }
            timeoutSeconds: 10
            failureThreshold: 6
          # Needs a quorum and current data. With full disks, clients must still be able to read and delete.
          readinessProbe:
            httpGet: { port: http, scheme: {{ $scheme }}, path: "/ready?exclude=disk_space" }
            periodSeconds: 5
            timeoutSeconds: 5
      volumes: {{- include "plasma.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "plasma.dataClaim" . | nindent 8 }}
