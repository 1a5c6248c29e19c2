schedule: 1
name: worker-choice-ignored
seed: 1
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [], only: [ c3.4@2000000, c3.8@2800000 ], watchers: 0, operations: 0, think-time: 400ms }
expect: { all-steps: false }
