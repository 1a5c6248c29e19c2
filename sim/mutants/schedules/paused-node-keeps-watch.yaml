# Nodes are paused for so long that users lose their permissions, and later keys are written, before the nodes go on.
schedule: 1
name: paused-node-keeps-watch
seed: 1
workload: { clients: 2, watchers: 0, keys: 2, duration: 40s, think-time: 200ms, etcd-auth: true }
timeline:
  - { at: 4s, every: 10s, until: 35s, for: 8s, pause: { node: follower } }
