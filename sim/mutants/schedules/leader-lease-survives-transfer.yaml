# The oracle's leader hands over, and hears nothing more, so it does not learn of its successor.
schedule: 1
name: a leader does not notice that its transfer succeeded
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload:
  clients: 8
  duration: 5s
  think-time: 40ms
  mix: [timestamps]
  late: { share: 0%, by: 0ms }
timeline:
  - { at: 4s, transfer: { node: follower } }
  - { at: 4s, for: 1s, partition: { from: rest, to: leader, direction: one-way } }
