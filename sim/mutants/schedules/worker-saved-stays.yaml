schedule: 1
name: worker-saved-stays
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [], only: [ c3.2@1760984 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
