schedule: 1
name: worker-poison-unnoticed
seed: 2
cluster: { user-threads: 2, flare: { split-size: 64MiB } }
clocks:
  n1: { skew: 1.816s, drift: 234ppm }
  n2: { skew: -41ms, drift: -72ppm }
  n3: { skew: 432ms, drift: -381ppm }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [ lose-calls ], operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 361.082ms, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 408ms, crash: { node: n2, restart: 201.071ms } }
  - { on: { mark: workload.started }, after: 1.014629s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 1.432s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 1.523364s, crash-shard: { node: region-leader, shard: 2, point: durable } }
  - { on: { mark: workload.started }, after: 1.878463s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.161s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.301s, disconnect: { from: region-leader, to: n3 } }
  - { on: { mark: workload.started }, after: 2.679s, disconnect: { from: region-leader, to: n3 } }
  - { on: { mark: workload.started }, after: 3.206s, crash: { node: leader, point: durable, restart: 137.485ms } }
  - { on: { mark: workload.started }, after: 3.437842s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.745611s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.828293s, region: { action: split, tries: 3 } }
expect: { all-steps: false }
