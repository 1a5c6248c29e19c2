schedule: 1
name: audit-answers-early
seed: 6
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 400, think-time: 30ms }
timeline:
  - { at: 2s, for: 10s, slow-disk: { node: n1, sync: 50ms..200ms } }
  - { at: 3s, every: 1500ms, until: 10s, crash: { node: n1, point: in-flight, restart: 100ms } }
expect: { all-steps: false }
