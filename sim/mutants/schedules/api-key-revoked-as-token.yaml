schedule: 1
name: api-key-revoked-as-token
seed: 9
cluster: { nodes: 1, keep-entries: 0, iam: true }
workload: { clients: 7, watchers: 0, keys: 7, operations: 700, duration: 10s, think-time: 274.285ms, in-flight: 4 }
expect: { all-steps: false }
