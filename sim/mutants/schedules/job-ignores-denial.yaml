schedule: 1
name: job-ignores-denial
seed: 4
cluster: { nodes: 0, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ crash-clients ], upgrade: 48.743ms..79.007ms, operations: 40, think-time: 1ms }
expect: { all-steps: false }
