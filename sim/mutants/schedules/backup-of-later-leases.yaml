schedule: 1
name: backup-of-later-leases
seed: 1
cluster: { nodes: 1, compact-entries: 50 }
workload: { clients: 1, watchers: 0, operations: 1500, duration: 4s, think-time: 40ms, backups: true }
expect: { all-steps: false }
