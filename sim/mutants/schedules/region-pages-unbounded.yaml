# This seed ends with splits at hundreds of the longest keys.
schedule: 1
name: region-pages-unbounded
seed: 2
cluster: { nodes: 3, flare: { split-size: 4KiB, merge: false } }
workload: { clients: 1, watchers: 0, keys: 3, operations: 20, think-time: 200ms, mix: [ put ], background: [ limits ] }
