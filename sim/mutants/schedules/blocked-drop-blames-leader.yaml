# At the end, an eventual namespace is dropped while one node is down.
schedule: 1
name: blocked-drop-blames-leader
seed: 1
cluster: { nodes: 3, flare: { split-size: 4KiB } }
workload: { clients: 1, watchers: 0, keys: 3, operations: 20, think-time: 200ms, mix: [ put ], background: [ modes ] }
