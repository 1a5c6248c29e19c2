schedule: 1
name: backup-hides-stale-group
seed: 2
cluster: { compact-entries: 50 }
workload: { clients: 4, watchers: 0, operations: 600, think-time: 40ms, backups: true }
timeline:
  - { at: 1s, for: 12s, partition: { from: n1, to: rest } }
expect: { all-steps: false }
