schedule: 1
name: refresh-twice
seed: 1
cluster: { nodes: 1, iam: true }
workload: { clients: 1, watchers: 0, operations: 5 }
timeline:
  - { at: 12s, crash: { node: n1, restart: 100ms } }
expect: { all-steps: false }
