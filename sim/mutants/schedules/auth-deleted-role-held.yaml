schedule: 1
name: auth-deleted-role-held
seed: 1
cluster: { joining-nodes: 2, shards: 2 }
clocks:
  n1: { drift: 400ppm }
  n2: { drift: -400ppm }
workload: { clients: 1, watchers: 0, operations: 25, duration: 13s, think-time: 400ms, etcd-auth: true }
timeline:
  - { at: 2s, join: { node: n4, role: learner } }
expect: { all-steps: false }
