schedule: 1
name: actor-deletion-forgets-sessions
seed: 5
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 1, actors: true, custom: true, expiry: true, watchers: 0, operations: 6, duration: 133s }
expect: { all-steps: false }
