# Requests are later than a writer waits, but within the TTL of locks. Writers therefore check the
# status of live transactions that span regions.
schedule: 1
name: writers meet the locks of live transactions
seed: 1
cluster: { nodes: 1, flare: { split-size: 4KiB } }
workload:
  clients: 12
  keys: 6
  duration: 8s
  think-time: 100ms
  mix: [transfer]
  late: { share: 30%, by: 600ms..900ms }
