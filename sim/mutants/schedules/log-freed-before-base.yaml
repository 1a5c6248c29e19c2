# Segments are removed right after a compaction, when the new base may still be a lazy write.
schedule: 1
name: log-freed-before-base
seed: 3
cluster: { nodes: 1, compact-entries: 20, keep-entries: 5 }
workload: { clients: 1, watchers: 0, operations: 200, think-time: 1ms, value-size: 200B }
timeline:
  - { on: { mark: segments.removed }, after: 1ms, crash: { node: trigger, restart: 200ms } }
expect: { all-steps: false }
