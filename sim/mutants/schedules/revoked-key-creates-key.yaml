schedule: 1
name: revoked-key-creates-key
seed: 9
cluster: { iam: true }
workload: { clients: 4, operations: 700, think-time: 10ms }
expect: { all-steps: false }
