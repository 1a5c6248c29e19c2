# This seed ends with an administrator who is dismissed while its changes wait.
schedule: 1
name: change-outlasts-dismissal
seed: 162
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
