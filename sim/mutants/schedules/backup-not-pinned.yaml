schedule: 1
name: backup-not-pinned
seed: 1
cluster: { nodes: 1, compact-entries: 50 }
workload: { clients: 4, watchers: 0, operations: 1500, duration: 9s, think-time: 40ms, backups: true }
expect: { all-steps: false }
