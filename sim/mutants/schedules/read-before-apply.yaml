schedule: 1
name: read-before-apply
seed: 5
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, watchers: 0, keys: 24, operations: 351, duration: 7s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 2s, for: 2.5s, partition: { from: leader, to: rest } }
  - { at: 5s, crash: { node: all, point: in-flight, restart: 200ms } }
expect: { all-steps: false }
