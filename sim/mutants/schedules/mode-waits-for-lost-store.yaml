# The mode changes straight after a forced recovery, while a region still has a peer on a lost store.
schedule: 1
name: mode-waits-for-lost-store
seed: 1
cluster: { nodes: 5, flare: { keep-tombstones: 1m, replicas: 5 } }
workload: { clients: 1, keys: 4, duration: 4s, think-time: 500ms, mix: [put, eventual-write], background: [eventual, forced-recovery] }
timeline: []
