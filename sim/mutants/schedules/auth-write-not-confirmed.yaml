schedule: 1
name: auth-write-not-confirmed
seed: 1
cluster: { joining-nodes: 2, shards: 2 }
clocks:
  n1: { drift: 400ppm }
  n2: { drift: -400ppm }
workload: { clients: 1, watchers: 0, operations: 0, think-time: 400ms, etcd-auth: true }
timeline:
  - { at: 1.5s, for: 4s, partition: { from: n3, to: rest } }
expect: { all-steps: false }
