schedule: 1
name: worker-old-code-fails-attempt
seed: 5
cluster: { user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [], operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 1.197767s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.503555s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.66712s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.672599s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.009645s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.225663s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.398644s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.582578s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.959596s, region: { action: transfer, tries: 3 } }
expect: { all-steps: false }
