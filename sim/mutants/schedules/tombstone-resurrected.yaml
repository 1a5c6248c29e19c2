# n3 misses the last deletes, and returns with the old rows several seconds later.
schedule: 1
name: an eventual replica misses deletes
seed: 2
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 1, keys: 2, operations: 5, mix: [get], eventual-until: 7s }
timeline:
  - { at: 5s, crash: { node: n3, restart: 6s } }
