# The group throws while its writes wait for a slow disk.
schedule: 1
name: an actor restarts with writes in flight
seed: 2
cluster: { nodes: 3 }
workload: { clients: 12, watchers: 0, keys: 4, duration: 8s, think-time: 200ms }
timeline:
  - { at: 2s, for: 6s, slow-disk: { node: all, sync: 300ms..500ms } }
  - {
      at: 3s,
      every: 900ms,
      until: 8s,
      throw: { node: random, actor: raft-group, point: in-flight },
    }
expect: { all-steps: false }
