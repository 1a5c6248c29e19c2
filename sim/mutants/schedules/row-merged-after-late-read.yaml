# A restarted replica must read the rows that others send, and clients write them meanwhile.
schedule: 1
name: a write overtakes the read of a merge
seed: 43
cluster: { flare: { split-size: 1MiB, keep-tombstones: 24h } }
workload: { clients: 3, duration: 9s, think-time: 100ms, mix: [eventual-write, eventual-write, eventual-read], background: [eventual] }
timeline:
  - { at: 2s, for: 7s, slow-reads: { node: all, by: 100ms..300ms, share: 30% } }
  - { at: 3s, every: 2s, until: 7s, crash: { node: random, restart: 500ms } }
