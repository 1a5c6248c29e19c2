# Transactions span regions, and many requests are late. Keys therefore stay locked after their
# commit timestamp is chosen, while subscribers poll.
schedule: 1
name: commits arrive late while subscribers poll
seed: 1
cluster: { flare: { split-size: 3KiB } }
workload:
  clients: 4
  keys: 12
  operations: 100
  think-time: 100ms
  mix: [transfer, put]
  late: { share: 30%, by: 300ms..900ms }
  background: [feeds]
