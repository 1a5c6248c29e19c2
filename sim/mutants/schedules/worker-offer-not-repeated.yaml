schedule: 1
name: worker-offer-not-repeated
seed: 1
cluster: { user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [], operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 37.635ms, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 1.859448s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.132269s, region: { action: split, tries: 3 } }
expect: { all-steps: false }
