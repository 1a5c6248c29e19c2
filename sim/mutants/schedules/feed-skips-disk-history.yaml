schedule: 1
name: feed-skips-disk-history
seed: 2
cluster: { nodes: 1, flare: { split-size: 3KiB } }
workload: { clients: 1, watchers: 0, keys: 12, operations: 0, think-time: 100ms, mix: [transfer, put], background: [feeds] }
expect: { all-steps: false }
