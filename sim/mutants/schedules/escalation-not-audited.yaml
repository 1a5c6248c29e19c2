schedule: 1
name: escalation-not-audited
seed: 3
cluster: { nodes: 1, iam: true }
workload: { clients: 4, operations: 200, think-time: 10ms, tenants: true }
expect: { all-steps: false }
