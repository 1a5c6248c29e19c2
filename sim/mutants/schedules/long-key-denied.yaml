schedule: 1
name: long-key-denied
seed: 1
cluster: { nodes: 1, keep-entries: 0, iam: true }
workload: { clients: 1, watchers: 0, keys: 7, operations: 175, duration: 21s, think-time: 274.285ms, in-flight: 4 }
expect: { all-steps: false }
