schedule: 1
name: catch-up-skips-one
seed: 1
cluster: { nodes: 1, compact-entries: 60, keep-entries: 30 }
workload: { clients: 2, watchers: 1, keys: 24, operations: 101, duration: 3s, think-time: 200ms, value-size: 200B }
expect: { all-steps: false }
