# The leader is cut off, and its slow clock keeps it from stepping down until well after the others
# have elected a successor. Clients keep arriving on both sides.
schedule: 1
name: a deposed leader still has readers
seed: 1
cluster: { nodes: 3 }
workload: { clients: 40, watchers: 0, keys: 3, duration: 6s, think-time: 1s }
timeline:
  - { at: 1900ms, clock: { node: leader, drift: -500000ppm } }
  - { at: 2s, for: 4s, partition: { from: leader, to: rest } }
