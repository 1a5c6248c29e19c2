schedule: 1
name: actor-sweep-takes-new-rows
seed: 6
cluster: { shards: 2, user-threads: 2, flare: { split-size: 64MiB } }
workload: { clients: 3, actors: true, custom: true, expiry: true, operations: 6 }
timeline:
  - { on: { mark: expiry.near, occurrence: 2 }, after: 170ms, crash: { node: n2, restart: 208.16ms } }
  - { on: { mark: expiry.near, occurrence: 3 }, after: 450.826ms, crash-shard: { node: region-leader, shard: 3, point: in-flight } }
  - { on: { mark: expiry.near }, after: 2.173614s, region: { action: split, tries: 3 } }
  - { on: { mark: expiry.near }, after: 2.187317s, region: { action: merge, tries: 3 } }
  - { on: { mark: expiry.near }, after: 2.381342s, region: { action: merge, tries: 3 } }
  - { on: { mark: expiry.near, occurrence: 5 }, after: 3.64848s, crash-shard: { node: region-leader, shard: 3, point: queued } }
  - { on: { mark: expiry.near, occurrence: 5 }, after: 3.747037s, region: { action: split, tries: 3 } }
  - { on: { mark: expiry.near, occurrence: 2 }, after: 3.892274s, region: { action: split, tries: 3 } }
  - { on: { mark: expiry.near, occurrence: 3 }, after: 4.077267s, region: { action: split, tries: 3 } }
  - { on: { mark: expiry.near, occurrence: 3 }, after: 5.133s, crash: { node: n2, point: durable, restart: 164.966ms } }
expect: { all-steps: false }
