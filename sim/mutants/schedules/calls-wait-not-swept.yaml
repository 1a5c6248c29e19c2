schedule: 1
name: calls-wait-not-swept
seed: 9
cluster: { shards: 2, user-threads: 1, flare: { split-size: 64MiB } }
workload: { clients: 4, actors: true, custom: true, calls: true, faults: [], only: [ c2.6@3023832, c2.7@5957072, c2.8@6054486, c2.9@7200000 ], operations: 40, duration: 9s, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 3.662992s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.674879s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.951483s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.09384s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.251397s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.815889s, region: { action: split, tries: 3 } }
expect: { all-steps: false }
