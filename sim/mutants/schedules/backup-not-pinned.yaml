schedule: 1
name: backup-not-pinned
seed: 3
cluster: { nodes: 1, compact-entries: 50 }
workload: { clients: 4, watchers: 0, operations: 1500, duration: 9s, think-time: 40ms, backups: true }
timeline:
  - { at: 0s, for: 9s, slow-reads: { node: all, by: 20ms..300ms } }
expect: { all-steps: false }
