schedule: 1
name: collection-split-drops-floors
seed: 9
cluster: { shards: 2, user-threads: 2, flare: { split-size: 64MiB } }
clocks:
  n1: { skew: 1.651s, drift: 381ppm }
  n2: { skew: -1.262s, drift: 174ppm }
  n3: { skew: -976ms, drift: -169ppm }
workload: { clients: 3, actors: true, lifetime: true, watchers: 0, operations: 34, think-time: 900ms }
timeline:
  - { on: { mark: workload.started }, after: 287.924ms, throw: { node: region-leader, actor: durable-host, point: queued } }
  - { on: { mark: workload.started }, after: 6.71027s, region: { action: split, tries: 3 } }
expect: { all-steps: false }
