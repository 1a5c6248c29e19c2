# This seed ends with a flood of logins.
schedule: 1
name: sessions-without-limit
seed: 159
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
