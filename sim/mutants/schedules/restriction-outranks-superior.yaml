schedule: 1
name: restriction-outranks-superior
seed: 6
cluster: { nodes: 1, iam: true }
workload: { clients: 8, watchers: 0, operations: 300, think-time: 50ms, tenants: true }
timeline: []
