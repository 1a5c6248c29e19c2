schedule: 1
name: placement-on-learners
seed: 4
cluster: { joining-nodes: 3, messages: encode, flare: { split-size: 16KiB, replicas: 3, locations: [ b/2, a/2, a/1, b/1, b/2, a/2 ], leader-zone: a } }
clocks:
  n1: { skew: -223ms, drift: -92ppm }
  n2: { skew: 31ms, drift: 291ppm }
  n3: { skew: 616ms, drift: -385ppm }
workload: { clients: 7, watchers: 0, keys: 18, operations: 300, think-time: 560ms, mix: [ transfer, transfer, scan, scan-past, put ], late: { share: 30%, by: 100ms..900ms } }
timeline:
  - { on: { mark: segments.entries-moved, occurrence: 6 }, after: 363us, crash: { node: leader, restart: 257.854ms } }
  - { on: { mark: raft.conflict-truncated }, after: 1.012ms, throw: { node: trigger, actor: region, point: queued } }
  - { on: { mark: region.scan-met-locks, occurrence: 2 }, after: 1.155ms, for: 2.726853s, partition: { from: trigger, to: rest, direction: one-way } }
  - { on: { mark: region.split, occurrence: 4 }, after: 1.166ms, crash: { node: trigger, point: durable, restart: 301.435ms } }
  - { on: { mark: membership.remove, occurrence: 2 }, after: 1.207ms, crash: { node: trigger, restart: 288.591ms } }
  - { on: { mark: raft.change-proposed, occurrence: 4 }, after: 1.237ms, for: 4.08272s, partition: { from: trigger, to: rest } }
  - { on: { mark: driver.became-leader, occurrence: 2 }, after: 2.155ms, for: 1.380788s, partition: { from: leader, to: rest } }
  - { on: { mark: membership.drain }, after: 2.175ms, crash: { node: all, point: in-flight, restart: 188.611ms } }
  - { on: { mark: raft.elected }, after: 2.343ms, for: 3.20609s, partition: { from: leader, to: rest, direction: one-way } }
  - { on: { mark: membership.promote, occurrence: 2 }, after: 3.177ms, crash: { node: leader, point: durable, restart: 115.769ms } }
  - { on: { mark: raft.joint-left }, after: 4.09ms, crash: { node: leader, point: durable, restart: 146.593ms } }
  - { on: { mark: roster.leaving, occurrence: 2 }, after: 5.072ms, crash: { node: trigger, point: queued, restart: 259.858ms } }
  - { on: { mark: raft.joint-entered, occurrence: 2 }, after: 5.783ms, crash: { node: all, point: queued, restart: 182.596ms } }
  - { on: { mark: membership.transfer, occurrence: 2 }, after: 6.137ms, crash: { node: trigger, point: durable, restart: 155.95ms } }
  - { on: { mark: roster.removed, occurrence: 2 }, after: 22.49ms, for: 2.138698s, partition: { from: trigger, to: rest } }
  - { at: 6.203824s, throw: { node: leader, actor: lease-expirer } }
  - { at: 6.557701s, crash: { node: n1, restart: 137.671ms } }
  - { at: 6.733318s, for: 1.376702s, degrade-network: { latency: 1.145ms..4.405ms } }
  - { at: 7.121585s, replace: { node: n2, by: n4, dead: true } }
  - { at: 9.349311s, replace: { node: n1, by: n5 } }
  - { at: 9.49009s, crash: { node: n4, restart: 802.233ms } }
  - { at: 9.513391s, for: 1.766042s, misconfigure: { node: n1, mistake: old-directory } }
  - { at: 10.141013s, crash: { node: leader, restart: 219.421ms } }
  - { at: 10.324869s, join: { node: n6, role: learner } }
  - { at: 10.435621s, crash: { node: leader, point: queued, restart: 1.324429s } }
  - { at: 10.4476s, for: 1.523528s, flap: { from: leader, to: rest, up: 714.05ms, down: 447.41ms } }
  - { at: 10.629116s, for: 4s, slow-disk: { node: all, sync: 10ms..60ms } }
  - { at: 10.939595s, for: 4.230868s, slow-disk: { node: n1, sync: 21.083ms..1.06034s } }
  - { at: 11.64798s, invalid-change: { change: join-taken-name } }
  - { at: 11.71631s, crash-shard: { node: leader, shard: 0 } }
  - { at: 13.051964s, throw: { node: random, actor: region, point: in-flight } }
  - { at: 13.157945s, throw: { node: random, actor: region, point: in-flight } }
  - { at: 15.220792s, disconnect: { from: n2, to: n4 } }
  - { at: 16.121424s, disconnect: { from: leader, to: n3 } }
  - { at: 17.127705s, for: 4.111049s, slow-disk: { node: n6, sync: 11.884ms..1.482021s } }
  - { at: 17.755788s, transfer: { node: n6 } }
  - { at: 18.19196s, for: 5.722614s, pause: { node: leader } }
  - { at: 20.689834s, for: 5.42922s, pause: { node: n1 } }
  - { at: 21.407944s, for: 6.137501s, stall-disk: { node: n1 } }
  - { at: 21.428729s, disconnect: { from: leader, to: n5 } }
  - { at: 22.54612s, for: 5.090421s, slow-disk: { node: leader, sync: 8.778ms..2.2334s } }
  - { at: 23.019717s, transfer: { node: n6 } }
  - { at: 23.248023s, throw: { node: n1, actor: watch-server, point: in-flight } }
  - { at: 23.583335s, crash: { node: leader, point: in-flight, restart: 265.94ms } }
  - { at: 23.945713s, for: 10.824301s, idle: {} }
  - { at: 24.427342s, throw: { node: leader, point: durable } }
  - { at: 24.560188s, transfer: { node: n1 } }
  - { at: 24.599892s, for: 5.69365s, flap: { from: leader, to: rest, up: 363.53ms, down: 1.092423s } }
  - { at: 24.947745s, crash-shard: { node: n6, shard: 0, point: queued } }
  - { at: 25.141265s, for: 4.036552s, pause: { node: n1 } }
  - { at: 26.182928s, throw: { node: n6, point: queued } }
  - { at: 27.797821s, crash: { node: leader, restart: 265.889ms } }
  - { at: 27.944093s, for: 5.064217s, idle: {} }
  - { at: 27.945713s, for: 7s, partition: { from: leader, to: rest, direction: one-way } }
  - { at: 27.983232s, change-shards: { node: leader, shards: 2, restart: 333.498ms } }
  - { at: 28.057916s, for: 6.704714s, partition: { from: minority, to: rest, direction: one-way } }
  - { at: 28.548836s, disconnect: { from: n6, to: n1 } }
  - { at: 28.632818s, for: 2.910546s, degrade-network: { latency: 1.633ms..69.608ms } }
  - { at: 28.834955s, crash-shard: { node: n1, shard: 0, point: queued } }
  - { at: 29.59057s, crash-shard: { node: n6, shard: 0, point: queued } }
  - { at: 29.748874s, for: 2.980901s, partition: { from: n6, to: n5 } }
expect: { all-steps: false }
