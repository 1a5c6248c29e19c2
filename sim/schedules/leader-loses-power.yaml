# yaml-language-server: $schema=schedule.schema.json
# The leader repeatedly loses power during a sync. Acknowledged writes must survive.
schedule: 1
name: the leader loses power between append and sync
seed: 8123
cluster: { nodes: 3, compact-entries: 200 }
clocks: { n2: { skew: 400ms, drift: 50ppm } }
workload: { clients: 6, watchers: 2, keys: 8, operations: 2000, think-time: 30ms }
timeline:
  - every: 2s
    until: 20s
    crash: { node: leader, point: in-flight, restart: 800ms }
expect: { marks: [raft.pre-vote-refused] }
