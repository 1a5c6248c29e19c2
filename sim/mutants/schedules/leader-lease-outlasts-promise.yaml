# The oracle's leader is cut off while its followers restart. One campaigns as soon as its promise ends.
schedule: 1
name: an election follows the end of the promises
seed: 1
cluster: { flare: { split-size: 1MiB } }
workload: { clients: 0, duration: 4s }
timeline:
  - { at: 2500ms, for: 1s, probe: { node: all } }
  - { at: 3s, for: 1s, partition: { from: n1, to: rest } }
  - { at: 2s, transfer: { node: n1 } }
  - { at: 2s, clock: { node: n1, drift: -199000ppm } }
  - { at: 3s, crash: { node: [n2, n3], restart: 1ms } }
