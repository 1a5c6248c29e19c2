schedule: 1
name: worker-takes-too-many
seed: 102
cluster: { shards: 2, user-threads: 2, flare: { split-size: 64MiB } }
clocks:
  n1: { skew: -651ms, drift: -457ppm }
  n2: { skew: 1.171s, drift: -226ppm }
  n3: { skew: 82ms, drift: -35ppm }
workload: { clients: 4, actors: true, custom: true, workers: true, faults: [ pause-clients, evict-actors ], only: [ c1.10@2360993, c2.1@848122, c2.2@2000000, c3.1@1107229, c3.3@2522480, c3.4@2625619 ], operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 67.248ms, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 175ms, crash: { node: n3, restart: 258.877ms } }
  - { on: { mark: workload.started }, after: 965ms, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 1.398782s, region: { action: merge, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.303s, crash: { node: leader, point: durable, restart: 275.375ms } }
  - { on: { mark: workload.started }, after: 2.414764s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.439s, disconnect: { from: region-leader, to: n1 } }
  - { on: { mark: workload.started }, after: 3.472s, for: 4.337416s, partition: { from: minority, to: rest, direction: one-way } }
  - { on: { mark: workload.started }, after: 3.729565s, throw: { node: region-leader, actor: region, point: queued } }
  - { on: { mark: workload.started }, after: 4.591534s, crash-shard: { node: region-leader, shard: 3, point: durable } }
  - { on: { mark: workload.started }, after: 5.029993s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 5.276171s, region: { action: transfer, tries: 3 } }
expect: { all-steps: false }
