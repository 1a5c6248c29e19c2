schedule: 1
name: watch-fragments-interleave
seed: 1
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, keys: 24, operations: 419, duration: 7s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 2s, for: 2.5s, partition: { from: leader, to: rest } }
  - { at: 5s, crash: { node: all, point: in-flight, restart: 200ms } }
expect: { all-steps: false }
