# This seed ends with a costly deny whose scope has the hash of the system.
schedule: 1
name: scope-hash-trusted
seed: 8
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
