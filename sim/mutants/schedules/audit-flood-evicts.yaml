schedule: 1
name: audit-flood-evicts
seed: 1
cluster: { nodes: 1, iam: true }
workload: { clients: 1, watchers: 0, operations: 5, duration: 32s }
timeline: []
