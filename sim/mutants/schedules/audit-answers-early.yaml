schedule: 1
name: audit-answers-early
seed: 15
cluster: { nodes: 1, iam: true }
workload: { clients: 1, watchers: 0, operations: 5, duration: 15s }
timeline:
  - { at: 2s, for: 10s, slow-disk: { node: n1, sync: 50ms..200ms } }
  - { at: 4s, crash: { node: n1, point: in-flight, restart: 100ms } }
  - { at: 6s, crash: { node: n1, point: in-flight, restart: 100ms } }
expect: { all-steps: false }
