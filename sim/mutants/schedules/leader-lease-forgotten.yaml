# The oracle's leader is cut off while its followers restart. One of them campaigns at once.
schedule: 1
name: followers restart during a lease
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload:
  clients: 8
  duration: 5s
  think-time: 40ms
  mix: [timestamps]
  late: { share: 0%, by: 0ms }
timeline:
  - { at: 3s, transfer: { node: n1 } }
  - { at: 3500ms, clock: { node: n1, drift: -199000ppm } }
  - { at: 4s, for: 1s, partition: { from: n1, to: rest } }
  - { at: 4s, throw: { node: n3, actor: raft-group } }
  - { at: 4s, throw: { node: n2, actor: raft-group } }
