# Writes gather in the logs while the disks stall. The leader is then cut off and steps down, and its
# successor commits them. A router on the old leader's node must not send them again.
schedule: 1
name: lost-leadership-reported-as-rejection
seed: 6
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 24, keys: 36, duration: 7s, think-time: 200ms, mix: [put, put, put, reconnect] }
timeline:
  - { at: 3s, for: 600ms, stall-disk: { node: all } }
  - { at: 3500ms, for: 2500ms, partition: { from: region-leader, to: rest } }
