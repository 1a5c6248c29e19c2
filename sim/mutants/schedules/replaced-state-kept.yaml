# A follower's second snapshot goes under the prefix that held its state before the first.
schedule: 1
name: a follower installs several snapshots
seed: 1
cluster: { nodes: 3, compact-entries: 20, keep-entries: 5 }
workload: { clients: 6, watchers: 0, keys: 8, operations: 600, think-time: 200ms }
timeline:
  - every: 6s
    until: 19s
    crash: { node: n3, restart: 3500ms }
