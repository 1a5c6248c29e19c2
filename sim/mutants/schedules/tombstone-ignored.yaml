schedule: 1
name: tombstone-ignored
seed: 1
cluster: { joining-nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 1, watchers: 0, keys: 2, operations: 88, duration: 7s, think-time: 200ms, mix: [put], background: [stale-requests] }
timeline:
  - { at: 2s, join: { node: n4, role: store } }
  - { at: 4s, region: { action: move, tries: 10 } }
expect: { all-steps: false }
