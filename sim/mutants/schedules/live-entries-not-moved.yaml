schedule: 1
name: live-entries-not-moved
seed: 15
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, keys: 24, operations: 351, duration: 6s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 2s, for: 2.5s, partition: { from: leader, to: rest } }
  - { on: { mark: raft.conflict-truncated }, after: 5ms, crash: { node: trigger, restart: 200ms } }
expect: { all-steps: false }
