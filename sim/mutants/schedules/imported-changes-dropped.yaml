schedule: 1
name: imported-changes-dropped
seed: 3
cluster: { compact-entries: 10 }
workload: { clients: 0, watchers: 0, operations: 0, duration: 6s, import: true }
timeline:
  - { at: 2.4s, crash: { node: leader, restart: 100ms } }
expect: { all-steps: false }
