schedule: 1
name: child-starts-too-early
seed: 1
cluster: { nodes: 3, compact-entries: 20, flare: { split-size: 12KiB, keep-versions: 2s, timestamp-window: 300ms } }
workload: { clients: 1, watchers: 0, keys: 3, operations: 4, think-time: 60ms, late: { share: 10%, by: 1ms..300ms } }
timeline:
  - { at: 1s, for: 7s, slow-disk: { node: n3, sync: 100ms..200ms } }
expect: { all-steps: false }
