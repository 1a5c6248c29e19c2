schedule: 1
name: nospace-ignored-in-txn
seed: 1
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 0, keys: 4, duration: 5s, think-time: 60ms, maintenance: true }
expect: { all-steps: false }
