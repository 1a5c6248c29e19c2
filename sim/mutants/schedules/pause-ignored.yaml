schedule: 1
name: pause-ignored
seed: 5
cluster: { user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [], upgrade: 6.546956s, operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 215.393ms, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 820.673ms, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 1.237488s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.027503s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.755986s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.660781s, region: { action: transfer, tries: 3 } }
expect: { all-steps: false }
