schedule: 1
name: gate-skips-else-branch
seed: 5
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 500, think-time: 30ms }
expect: { all-steps: false }
