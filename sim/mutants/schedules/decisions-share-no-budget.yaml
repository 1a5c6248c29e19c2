# This seed ends with a lease whose keys are costly to check.
schedule: 1
name: decisions-share-no-budget
seed: 98
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
