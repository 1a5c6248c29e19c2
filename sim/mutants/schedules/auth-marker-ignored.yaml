schedule: 1
name: auth-marker-ignored
seed: 18
cluster: { joining-nodes: 2, shards: 2 }
clocks:
  n1: { drift: 400ppm }
  n2: { drift: -400ppm }
workload: { clients: 1, watchers: 0, operations: 40, think-time: 200ms, etcd-auth: true }
timeline:
  - { at: 1.5s, for: 4s, partition: { from: n3, to: rest } }
expect: { all-steps: false }
