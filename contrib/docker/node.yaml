# The image's config. Set at least PLASMA_CLUSTER_SECRET; the result is a cluster of one node.
cluster:
  name: plasma
  nodes: [n1]
node: n1
# The node must own this directory, and may not own the volume.
data: /var/lib/plasma/data
client: { host: 0.0.0.0, port: 2379 }
http: { host: 0.0.0.0, port: 8081 }
links: { host: 0.0.0.0, port: 24791 }
access: iam
# Chainfire keeps old values for an hour, or less if there are very many.
limits:
  keepSeconds: 3600
  keepRevisions: 500000
