schedule: 1
name: record-after-change
seed: 1
cluster: { nodes: 1, iam: true }
workload: { clients: 1, watchers: 0, operations: 0 }
expect: { all-steps: false }
