# Without cluster time, n2 stamps its rows with a wall clock that is 2 s ahead.
schedule: 1
name: an eventual replica writes in the future
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m, cluster-time: false } }
clocks: { n2: { skew: 2s } }
workload: { clients: 1, keys: 2, operations: 5, mix: [get], eventual-until: 5s }
timeline: []
