# This seed ends with a tenant who acts for one of its accounts.
schedule: 1
name: tenant-acts-for-superior
seed: 60
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
