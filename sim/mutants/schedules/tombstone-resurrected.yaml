# n3 misses the last deletes, and returns with the old rows several seconds later.
schedule: 1
name: an eventual replica misses deletes
seed: 2
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 3, keys: 2, mix: [eventual-write, eventual-write, eventual-read], duration: 7s, think-time: 100ms, background: [eventual] }
timeline:
  - { at: 5s, crash: { node: n3, restart: 6s } }
