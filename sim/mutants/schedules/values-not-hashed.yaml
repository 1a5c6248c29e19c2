schedule: 1
name: values-not-hashed
seed: 1
workload: { clients: 1, watchers: 0, keys: 4, operations: 0, think-time: 60ms, maintenance: true }
expect: { all-steps: false }
