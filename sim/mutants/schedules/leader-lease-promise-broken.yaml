# A leader's disk stalls, so it appears dead to the follower that still renews its leases. The other
# follower is cut off, and its requests for votes arrive by then.
schedule: 1
name: a follower is asked to vote during a lease
seed: 28
cluster: { flare: { split-size: 4KiB } }
workload: { clients: 2, duration: 4500ms, think-time: 200ms, mix: [put] }
timeline:
  - { at: 4800ms, for: 2200ms, probe: { node: n1 } }
  - { at: 5s, for: 2s, stall-disk: { node: n1 } }
  - { at: 5s, for: 2s, partition: { from: n1, to: n2 } }
  - { at: 5700ms, for: 900ms, partition: { from: n2, to: n3, direction: one-way } }
