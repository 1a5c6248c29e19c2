schedule: 1
name: audit-flood-evicts
seed: 1
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 1000, think-time: 25ms }
expect: { all-steps: false }
