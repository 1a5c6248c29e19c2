schedule: 1
name: calls-early-runs
seed: 1
cluster: { user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, calls: true, faults: [], only: [ c3.8@4400000, c3.9@4800000, c3.11@5600000 ], operations: 40, duration: 7s, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 368.333ms, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 423.818ms, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 474.39ms, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.334707s, region: { action: split, tries: 3 } }
expect: { all-steps: false }
