schedule: 1
name: abandoned-call-withdraws
seed: 1
cluster: { nodes: 1 }
workload: { clients: 1, watchers: 0, operations: 0, think-time: 60ms, locks: true }
expect: { all-steps: false }
