# This seed ends with an attack, which cuts a node's audit log.
schedule: 1
name: restart-forgets-cut-audit
seed: 6
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
