schedule: 1
name: federated-last-administrator
seed: 7
cluster: { messages: encode, iam: true }
workload: { clients: 7, watchers: 0, operations: 700, think-time: 240ms, in-flight: 4 }
timeline:
  - { at: 0us, for: 25s, repeat-calls: { share: 10% } }
  - { on: { mark: raft.elected, occurrence: 8 }, after: 349us, crash: { node: all, restart: 257.824ms } }
  - { on: { mark: segments.entries-moved, occurrence: 4 }, after: 1.019ms, crash: { node: random, point: queued, restart: 128.337ms } }
  - { on: { mark: kv.entry-paused, occurrence: 41 }, after: 1.533ms, for: 4.444659s, partition: { from: trigger, to: rest, direction: one-way } }
  - { on: { mark: raft.change-proposed, occurrence: 2 }, after: 2.034ms, for: 3.066656s, partition: { from: leader, to: rest, direction: one-way } }
  - { on: { mark: raft.conflict-truncated }, after: 2.427ms, crash: { node: random, restart: 178.953ms } }
  - { at: 2.203824s, throw: { node: leader, actor: lease-expirer } }
  - { at: 2.557701s, crash: { node: n1, restart: 137.671ms } }
  - { at: 2.733318s, for: 1.376702s, degrade-network: { latency: 1.145ms..4.405ms } }
  - { at: 5.49009s, crash: { node: n2, restart: 802.233ms } }
  - { at: 5.513391s, for: 1.766042s, misconfigure: { node: n1, mistake: old-directory } }
  - { at: 6.141013s, crash: { node: leader, restart: 219.421ms } }
  - { at: 6.435621s, crash: { node: leader, point: queued, restart: 1.324429s } }
  - { at: 6.4476s, for: 1.523528s, flap: { from: leader, to: rest, up: 714.05ms, down: 447.41ms } }
  - { at: 6.629116s, for: 4s, slow-disk: { node: all, sync: 10ms..60ms } }
  - { at: 6.939595s, for: 4.230868s, slow-disk: { node: n1, sync: 21.083ms..1.06034s } }
  - { at: 7.71631s, crash-shard: { node: leader, shard: 0 } }
  - { at: 9.051964s, throw: { node: random, point: in-flight } }
  - { at: 9.157945s, throw: { node: random, point: in-flight } }
  - { at: 11.220792s, disconnect: { from: n1, to: n2 } }
  - { at: 12.121424s, disconnect: { from: leader, to: n2 } }
  - { at: 13.127705s, for: 4.111049s, slow-disk: { node: n3, sync: 11.884ms..1.482021s } }
  - { at: 13.755788s, transfer: { node: n3 } }
  - { at: 14.19196s, for: 5.722614s, pause: { node: leader } }
  - { at: 16.689834s, for: 5.42922s, pause: { node: n1 } }
  - { at: 17.407944s, for: 6.137501s, stall-disk: { node: n1 } }
  - { at: 17.428729s, disconnect: { from: leader, to: n3 } }
  - { at: 18.54612s, for: 5.090421s, slow-disk: { node: leader, sync: 8.778ms..2.2334s } }
  - { at: 19.019717s, transfer: { node: n3 } }
  - { at: 19.248023s, throw: { node: n1, actor: watch-server, point: in-flight } }
  - { at: 19.583335s, crash: { node: leader, point: in-flight, restart: 265.94ms } }
  - { at: 19.945713s, for: 10.824301s, idle: {} }
  - { at: 20.427342s, throw: { node: leader, point: durable } }
  - { at: 20.560188s, transfer: { node: n1 } }
  - { at: 20.599892s, for: 5.69365s, flap: { from: leader, to: rest, up: 363.53ms, down: 1.092423s } }
  - { at: 20.947745s, crash-shard: { node: n3, shard: 0, point: queued } }
  - { at: 21.141265s, for: 4.036552s, pause: { node: n1 } }
  - { at: 22.182928s, throw: { node: n3, point: queued } }
  - { at: 23.797821s, crash: { node: leader, restart: 265.889ms } }
  - { at: 23.944093s, for: 5.064217s, idle: {} }
  - { at: 23.945713s, for: 7s, partition: { from: leader, to: rest, direction: one-way } }
  - { at: 23.983232s, change-shards: { node: leader, shards: 2, restart: 333.498ms } }
  - { at: 24.057916s, for: 6.704714s, partition: { from: minority, to: rest, direction: one-way } }
  - { at: 24.548836s, disconnect: { from: n3, to: n1 } }
  - { at: 24.632818s, for: 2.910546s, degrade-network: { latency: 1.633ms..69.608ms } }
  - { at: 24.834955s, crash-shard: { node: n1, shard: 0, point: queued } }
  - { at: 25.59057s, crash-shard: { node: n3, shard: 0, point: queued } }
  - { at: 25.748874s, for: 2.980901s, partition: { from: n3, to: n3 } }
  - { at: 8.35084s, for: 2s, slow-disk: { node: n2, sync: 120ms..400ms } }
  - { at: 9.713022s, crash: { node: n2, point: in-flight } }
  - { at: 14.533612s, for: 2s, slow-disk: { node: n2, sync: 120ms..400ms } }
  - { at: 16.33676s, crash: { node: n2, point: in-flight } }
  - { at: 18.060085s, for: 2s, slow-disk: { node: n3, sync: 120ms..400ms } }
  - { at: 19.881703s, crash: { node: n3, point: in-flight } }
expect: { all-steps: false }
