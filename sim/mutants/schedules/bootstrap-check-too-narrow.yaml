# Only the leader has heard from the follower whose disk is wiped, and the leader is cut off. The
# other follower says that it has never seen that member.
schedule: 1
name: a wiped member asks only a follower
seed: 1
cluster: { nodes: 3 }
workload: { clients: 2, watchers: 0, keys: 3, duration: 10s, think-time: 300ms }
timeline:
  - { at: 3s, for: 7s, partition: { from: leader, to: rest } }
  - { at: 3010ms, wipe: { node: follower, restart: 100ms, rejoin: false } }
