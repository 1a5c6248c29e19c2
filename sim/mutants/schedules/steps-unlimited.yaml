# This seed ends with a tenant who grants too much at once.
schedule: 1
name: steps-unlimited
seed: 174
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
