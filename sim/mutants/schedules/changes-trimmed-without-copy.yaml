schedule: 1
name: changes-trimmed-without-copy
seed: 2
cluster: { nodes: 1, iam: true }
workload: { clients: 1, watchers: 0, operations: 5, duration: 16s }
timeline: []
