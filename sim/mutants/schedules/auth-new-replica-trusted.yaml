schedule: 1
name: auth-new-replica-trusted
seed: 5
cluster: { joining-nodes: 2, shards: 2 }
clocks:
  n1: { drift: 400ppm }
  n2: { drift: -400ppm }
workload: { clients: 1, watchers: 0, operations: 24, duration: 15s, think-time: 400ms, etcd-auth: true }
timeline:
  - { at: 1.5s, for: 4s, partition: { from: n3, to: rest } }
  - { at: 13s, join: { node: n4, role: learner } }
expect: { all-steps: false }
