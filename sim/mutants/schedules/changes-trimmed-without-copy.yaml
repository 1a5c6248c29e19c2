schedule: 1
name: changes-trimmed-without-copy
seed: 1
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 300, think-time: 60ms, tenants: true }
expect: { all-steps: false }
