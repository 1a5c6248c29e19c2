schedule: 1
name: chain-head-cached
seed: 1
cluster: { iam: true }
workload: { clients: 4, operations: 150, think-time: 10ms, tenants: true }
expect: { all-steps: false }
