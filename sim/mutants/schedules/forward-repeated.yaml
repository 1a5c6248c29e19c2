# A follower's disk stalls for longer than the request timeout. Its forwards time out while the
# leader stays the same, although they can still reach the leader's log.
schedule: 1
name: forwarded writes time out
seed: 1
workload: { clients: 24, watchers: 0, keys: 4, operations: 500, think-time: 300ms }
timeline:
  - at: 1s
    for: 4500ms
    stall-disk: { node: follower }
