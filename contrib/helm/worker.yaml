# Workers for a release named plasma. Replace the image with one that has your project; see docs/guides/containers.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector:
    matchLabels: { app: worker }
  template:
    metadata:
      labels: { app: worker }
    spec:
      # A worker that is asked to stop finishes its attempts, so this should exceed your effects' timeouts.
      terminationGracePeriodSeconds: 300
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: worker
          image: my-project
          command: [node, worker.ts]
          env:
            - { name: PLASMA_ENDPOINTS, value: "plasma:2379" }
            # For serve({ tls: { ca: readFileSync(process.env.PLASMA_CACERT, 'utf8') } }, …)
            - { name: PLASMA_CACERT, value: /etc/plasma-ca/ca.crt }
            - name: PLASMA_TOKEN
              valueFrom:
                secretKeyRef: { name: worker, key: token }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: ca, mountPath: /etc/plasma-ca }
      volumes:
        - name: ca
          secret:
            secretName: plasma-tls
            # The Secret also has the nodes' private key.
            items: [{ key: ca.crt, path: ca.crt }]
