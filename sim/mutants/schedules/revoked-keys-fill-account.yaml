# This seed ends with a thief who fills an account with keys.
schedule: 1
name: revoked-keys-fill-account
seed: 39
cluster: { nodes: 3, iam: true }
workload: { clients: 1, watchers: 0, operations: 10, think-time: 100ms }
