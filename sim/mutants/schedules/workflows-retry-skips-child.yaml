schedule: 1
name: workflows-retry-skips-child
seed: 107
cluster: { shards: 2, user-threads: 2, flare: { split-size: 64MiB } }
clocks:
  n1: { skew: 1.651s, drift: 381ppm }
  n2: { skew: -1.262s, drift: 174ppm }
  n3: { skew: -976ms, drift: -169ppm }
workload: { clients: 4, actors: true, custom: true, workflows: true, faults: [ delay-messages, delay-timers, reconnect-subscribers, lose-broadcasts ], upgrade: 1.539636s..2.159918s, operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 170ms, crash: { node: n2, restart: 208.16ms } }
  - { on: { mark: workload.started }, after: 1.582s, for: 2.848322s, stall-disk: { node: n2 } }
  - { on: { mark: workload.started }, after: 1.678401s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 1.808s, for: 2.513214s, stall-disk: { node: region-leader } }
  - { on: { mark: workload.started }, after: 1.888986s, crash: { node: region-leader, point: durable, restart: 300ms } }
  - { on: { mark: workload.started }, after: 3.277674s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.653685s, crash-shard: { node: region-leader, shard: 3, point: durable } }
  - { on: { mark: workload.started }, after: 4.62528s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.731341s, crash: { node: region-leader, point: durable, restart: 300ms } }
  - { on: { mark: workload.started }, after: 5.133s, crash: { node: n2, point: durable, restart: 164.966ms } }
  - { on: { mark: workload.started }, after: 5.718166s, region: { action: transfer, tries: 3 } }
expect: { all-steps: false }
