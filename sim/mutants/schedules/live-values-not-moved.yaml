# Most values are overwritten, but some keys keep theirs while the files around them empty.
schedule: 1
name: live-values-not-moved
seed: 1
cluster: { nodes: 1, compact-entries: 20 }
workload: { clients: 4, watchers: 1, keys: 40, duration: 8s, think-time: 30ms, value-size: 300B }
timeline:
  - { at: 3s, every: 2s, until: 8s, crash: { node: all, restart: 100ms } }
expect: { all-steps: false }
