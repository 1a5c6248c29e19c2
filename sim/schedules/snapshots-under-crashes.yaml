# yaml-language-server: $schema=schedule.schema.json
# A follower needs several snapshots, so its state changes prefixes. It loses power during a
# transfer, and again while it deletes the state that a snapshot has replaced.
schedule: 1
name: repeated snapshots under crashes
seed: 1
cluster: { nodes: 3, compact-entries: 20, keep-entries: 5 }
workload: { clients: 6, watchers: 1, keys: 8, operations: 800, think-time: 200ms }
timeline:
  - every: 6s
    until: 25s
    crash: { node: n3, restart: 3500ms }
  - on: { mark: snapshot.pipelined, occurrence: 3 }
    crash: { node: n3, point: in-flight, restart: 100ms }
  - on: { mark: raft.snapshot-installed, occurrence: 2 }
    crash: { node: trigger, point: in-flight, restart: 100ms }
expect:
  { marks: [raft.snapshot-installed, snapshot.pipelined, snapshot.chunk-lost, store.load-sliced] }
