schedule: 1
name: placement-flat-labels
seed: 29
cluster: { nodes: 5, joining-nodes: 2, fidelity: adversarial, compact-entries: 60, flare: { split-size: 3KiB, keep-versions: 6s, replicas: 3, locations: [a/2, c/2, a/2, a/2, c/1, c/1, b/2] } }
clocks:
  n1: { skew: -1.891s, drift: -166ppm }
  n2: { skew: 584ms, drift: 8ppm }
  n3: { skew: 54ms, drift: 328ppm }
  n4: { skew: -1.169s, drift: 400ppm }
workload: { clients: 5, watchers: 0, keys: 6, operations: 300, think-time: 400ms }
timeline:
  - { on: { mark: raft.joint-entered }, for: 4.912717s, partition: { groups: [[trigger, n6, n7], rest] } }
  - { on: { mark: raft.joint-entered, occurrence: 2 }, after: 411us, for: 3.59212s, partition: { from: leader, to: rest, direction: one-way } }
  - { on: { mark: roster.leaving }, after: 2.347ms, crash: { node: random, point: in-flight, restart: 185.55ms } }
  - { on: { mark: membership.announce }, after: 3.005ms, for: 1.30405s, partition: { from: trigger, to: rest, direction: one-way } }
  - { on: { mark: roster.joining, occurrence: 2 }, after: 4.186ms, crash: { node: trigger, point: queued, restart: 156.198ms } }
  - { at: 6.039933s, disconnect: { from: n7, to: n1 } }
  - { at: 7.340921s, join: { node: n6 } }
  - { at: 7.377967s, remove: { node: n4 } }
  - { at: 7.751725s, for: 5.47054s, partition: { from: minority, to: rest } }
  - { at: 8.216363s, for: 10.910742s, idle: {} }
  - { at: 8.259674s, for: 4.330629s, misconfigure: { node: n7, mistake: old-directory } }
  - { at: 8.640477s, crash-shard: { node: leader, shard: 0, point: durable } }
  - { at: 9.530803s, for: 3.70183s, slow-disk: { node: n5, sync: 2.263ms..1.659813s } }
  - { at: 9.743834s, transfer: { node: n6 } }
  - { at: 10.133275s, join: { node: n7, role: learner } }
  - { at: 10.220344s, invalid-change: { change: promote-store } }
  - { at: 10.225569s, for: 5.761342s, flap: { from: n1, to: rest, up: 432.755ms, down: 1.126837s } }
  - { at: 11.881147s, for: 3.091297s, slow-disk: { node: n7, sync: 58.639ms..1.309912s } }
  - { at: 12.239037s, for: 2.903252s, flap: { from: leader, to: rest, up: 233.651ms, down: 551.162ms } }
  - { at: 18.046279s, for: 11.516782s, idle: {} }
  - { at: 18.664437s, for: 4.591182s, partition: { from: minority, to: n4, direction: one-way } }
  - { at: 19.1844s, disconnect: { from: n6, to: n3 } }
  - { at: 19.486553s, throw: { node: leader } }
  - { at: 21.369169s, for: 2.152001s, degrade-network: { drop: 17.4352%, reorder: 17.1754%, latency: 891us..22.955ms } }
  - { at: 22.046279s, for: 7s, partition: { from: leader, to: rest } }
  - { at: 23.365645s, for: 3.866802s, slow-disk: { node: leader, sync: 3.067ms..2.490893s } }
  - { at: 24.864678s, for: 609.172ms, pause: { node: n7 } }
  - { at: 26.522607s, throw: { node: leader } }
  - { at: 26.966678s, for: 1.851729s, partition: { from: leader, to: rest, direction: one-way } }
  - { at: 26.973076s, throw: { node: n2, actor: lease-expirer } }
  - { at: 28.095717s, for: 2.579463s, flap: { from: n3, to: rest, up: 397.851ms, down: 1.09896s } }
  - { at: 29.89126s, for: 3.479167s, partition: { from: n2, to: rest, direction: one-way } }
  - { at: 29.987222s, for: 5.015278s, degrade-network: { drop: 12.0411%, reorder: 18.0087%, latency: 1.72ms..80.709ms } }
expect: { all-steps: false }
