schedule: 1
name: ack-before-sync
seed: 1
cluster: { compact-entries: 60, keep-entries: 30 }
workload: { clients: 1, watchers: 0, keys: 24, operations: 0, think-time: 200ms, value-size: 200B }
expect: { all-steps: false }
