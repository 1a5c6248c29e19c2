# Writes gather in the logs while the disks stall. The leader is then cut off and steps down, and its
# successor commits them. A router on the old leader's node must not send them again.
schedule: 1
name: a leader steps down with writes in its log
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload:
  clients: 24
  keys: 12
  duration: 3500ms
  think-time: 400ms
  mix: [put]
  late: { share: 0%, by: 0ms }
timeline:
  - { at: 3s, for: 600ms, stall-disk: { node: all } }
  - { at: 3500ms, for: 2500ms, partition: { from: region-leader, to: rest } }
