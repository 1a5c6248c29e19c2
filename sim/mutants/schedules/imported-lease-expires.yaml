schedule: 1
name: imported-lease-expires
seed: 3
cluster: { nodes: 1, compact-entries: 10 }
workload: { clients: 0, watchers: 0, operations: 0, import: true }
expect: { all-steps: false }
