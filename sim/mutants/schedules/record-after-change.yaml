schedule: 1
name: record-after-change
seed: 1
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 20, think-time: 30ms }
expect: { all-steps: false }
