schedule: 1
name: a busy group changes leaders
seed: 1
cluster: { nodes: 3, compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, watchers: 2, keys: 24, duration: 13s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 1s, for: 4s, slow-disk: { node: all, sync: 5ms..40ms } }
  - { at: 3s, for: 2500ms, partition: { from: leader, to: rest } }
  - { at: 6s, crash: { node: all, point: in-flight, restart: 200ms } }
  - { at: 9s, for: 2500ms, partition: { from: leader, to: rest } }
  - { on: { mark: raft.conflict-truncated }, after: 5ms, crash: { node: trigger, restart: 200ms } }
expect: { all-steps: false }
