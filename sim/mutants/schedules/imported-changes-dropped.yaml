schedule: 1
name: import from etcd
seed: 3
cluster: { nodes: 3, compact-entries: 10, keep-entries: 2 }
workload: { clients: 0, watchers: 0, import: true }
timeline:
  - every: 5s
    until: 16s
    crash: { node: follower, restart: 3500ms }
  - every: 4700ms
    until: 20s
    crash: { node: leader, restart: 100ms }
  - on: { mark: kv.entry-paused, occurrence: 3 }
    crash: { node: trigger, restart: 100ms }
expect: { marks: [raft.snapshot-installed, script.finished] }
