# Without cluster time, n2 stamps its rows with a wall clock that is 2 s ahead.
schedule: 1
name: an eventual replica writes in the future
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
clocks: { n2: { skew: 2s } }
workload: { clients: 3, keys: 2, mix: [eventual-write, eventual-write, eventual-read], duration: 5s, think-time: 100ms, background: [eventual] }
timeline: []
