schedule: 1
name: stream-runs-ahead
seed: 1
cluster: { nodes: 1, flare: { split-size: 3KiB } }
workload: { clients: 1, watchers: 0, keys: 12, operations: 0, think-time: 100ms, mix: [transfer, put], background: [feeds] }
expect: { all-steps: false }
