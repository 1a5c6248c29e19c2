# This seed ends with a last administrator who restricts itself.
schedule: 1
name: deny-cannot-be-lifted
seed: 116
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
