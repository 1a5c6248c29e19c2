schedule: 1
name: gate-keeps-denied-watch
seed: 2
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 700, think-time: 60ms }
expect: { all-steps: false }
