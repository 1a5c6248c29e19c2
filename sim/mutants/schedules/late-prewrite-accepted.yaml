# A prewrite is so late that the router sends it again. The second copy locks the primary key, a
# conflict in another region rolls the transaction back, and then the first copy arrives.
schedule: 1
name: prewrites arrive after their rollback
seed: 1
cluster: { flare: { split-size: 8KiB } }
workload:
  clients: 24
  keys: 32
  operations: 300
  think-time: 100ms
  mix: [transfer]
  late: { share: 25%, by: 1200ms..2000ms }
