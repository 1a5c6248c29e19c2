# The leader is cut off, and its slow clock keeps it from stepping down until well after the others
# have elected a successor. That clock also makes its window last longer than the successor waits for it.
schedule: 1
name: a deposed oracle still has clients
seed: 1
cluster: { flare: { split-size: 64KiB, timestamp-window: 1500ms } }
workload:
  clients: 16
  keys: 2
  operations: 600
  think-time: 250ms
  mix: [timestamps]
  late: { share: 0%, by: 0ms }
timeline:
  - at: 5900ms
    clock: { node: leader, drift: -500000ppm }
  - at: 6s
    for: 4s
    partition: { from: leader, to: rest }
