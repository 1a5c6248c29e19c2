schedule: 1
name: gate-denies-without-refresh
seed: 1
cluster: { iam: true }
workload: { clients: 4, operations: 500, think-time: 10ms, tenants: true }
expect: { all-steps: false }
