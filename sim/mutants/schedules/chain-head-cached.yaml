schedule: 1
name: chain-head-cached
seed: 1
cluster: { iam: true }
workload: { clients: 1, watchers: 0, operations: 0 }
expect: { all-steps: false }
