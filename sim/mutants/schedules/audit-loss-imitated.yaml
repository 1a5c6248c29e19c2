# This seed ends with a query about one of the audit log's own actions.
schedule: 1
name: audit-loss-imitated
seed: 49
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
