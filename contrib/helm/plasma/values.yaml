# See docs/guides/containers.md.

# Required. An image that was built from contrib/docker/Dockerfile.
image: ""

# 1, 3, 5, 7 or 9. The pods that you add later need tickets in the Secret RELEASE-tickets.
replicas: 3

# The value of replicas with which the cluster was created. Helm looks it up, but "helm template" and Argo CD cannot,
# so with those, set it before you change replicas.
initialReplicas: null

# To lower replicas, first remove the last pods with "plasma member remove", and then set this to the old value.
shrinkFrom: null

# For how long a pod that is told to stop first waits until the cluster can do without it (plasma ok-to-stop).
okToStopSeconds: 120

# The name of a Secret whose key `secret` has the cluster secret, or "[OLD, NEW]" during a rotation.
# By default, the chart generates one.
clusterSecret: ""

# The name of a Secret with tls.crt, tls.key and ca.crt. By default, the chart generates one for ten years.
# The certificate must cover the Service, *.RELEASE-members.NAMESPACE.svc.DOMAIN and 127.0.0.1.
tlsSecret: ""

clusterDomain: cluster.local

# The address on which the nodes listen. For pods that have only IPv6, set "::", and set config.links.tcp to true.
listenHost: 0.0.0.0

# Keys of docs/reference/config.md, except those for names, addresses and files, which the chart sets.
config:
  tls:
    clientAuth: none
  limits:
    stopEffectsMs: 20000
    # Set it to 0 if a client, such as Kubernetes, compacts Chainfire's history.
    keepRevisions: 100000
  # Opens the port for end users. Browsers do not trust the generated certificate, so set tlsSecret, or
  # set users.tls to false behind a proxy that terminates TLS.
  # users: { issuer: https://id.example/, audience: my-app }
# The Service RELEASE-users, which has only that port. It exists with config.users.
usersService:
  type: ClusterIP
  annotations: {}

# Sources of environment variables, such as the secrets of effects: [{ secretRef: { name: payments } }]
envFrom: []

# A node sizes itself by the limits. Without a CPU limit, it counts the machine's cores.
resources:
  requests: { cpu: 1, memory: 2Gi }
  limits: { memory: 2Gi }

storage:
  size: 20Gi
  # By default, the cluster's default class.
  className: ""

backups:
  # The name of a PersistentVolumeClaim that all pods can write at once, on other disks than their data.
  # The nodes then save backups there, as often as config.backup says.
  claim: ""
  # The name of a file on that claim, or the s3:// URL of a backup. A Job then restores it to the first pod's volume,
  # and no node runs until this is empty again.
  restore: ""
  # Further flags of plasma restore.
  restoreFlags: [--pause-effects]

# For the Prometheus Operator.
monitoring:
  # The name of a Secret whose key `token` has an API key with chainfire:server:read. It enables a PodMonitor.
  tokenSecret: ""
  # The contents of contrib/prometheus/alerts.yaml, for a PrometheusRule. Pass it with --set-file.
  rules: ""
  # By which your Prometheus selects both.
  labels: {}

# Further fields of each pod's spec, such as nodeSelector, tolerations, affinity and imagePullSecrets.
pod:
  securityContext:
    runAsNonRoot: true
    # Set these three to null if the platform assigns IDs, as OpenShift does.
    runAsUser: 1000
    runAsGroup: 1000
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
