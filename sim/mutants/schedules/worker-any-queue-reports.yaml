schedule: 1
name: worker-any-queue-reports
seed: 3
cluster: { user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [], only: [ c0.6@2750401, c0.8@2756866, c3.5@2787212, c3.6@0 ], operations: 39, think-time: 400ms }
expect: { all-steps: false }
