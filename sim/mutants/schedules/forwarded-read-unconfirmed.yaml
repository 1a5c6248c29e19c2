# The leader and one follower of five are cut off, and the leader's slow clock keeps it from stepping down.
# A client then reads through that follower what the successor has overwritten.
schedule: 1
name: a deposed leader's follower has a reader
seed: 2
cluster: { nodes: 5 }
workload: { clients: 1, watchers: 0, duration: 7s, think-time: 100ms }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - { at: 2900ms, clock: { node: n1, drift: -500000ppm } }
  - { at: 3s, for: 4s, partition: { from: [n1, n2], to: rest } }
  - { at: 4100ms, call: { client: writer, node: n3, put: { key: /x, value: new } } }
  - { at: 4100ms, every: 100ms, until: 7s, call: { client: reader, node: n2, get: { key: /x } } }
expect: { all-steps: false }
