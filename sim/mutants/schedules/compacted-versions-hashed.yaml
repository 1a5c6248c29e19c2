schedule: 1
name: compacted-versions-hashed
seed: 3
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 0, keys: 4, operations: 28, think-time: 60ms, maintenance: true }
expect: { all-steps: false }
