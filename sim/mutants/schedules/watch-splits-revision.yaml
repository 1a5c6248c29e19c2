schedule: 1
name: watch-splits-revision
seed: 1
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 12, watchers: 1, keys: 24, operations: 398, duration: 4s, think-time: 200ms, value-size: 200B }
timeline:
  - { at: 2s, crash: { node: all, point: in-flight, restart: 200ms } }
expect: { all-steps: false }
