# A restarted replica must read the rows that others send, and clients write them meanwhile.
schedule: 1
name: row-merged-after-late-read
seed: 4
cluster: { flare: { split-size: 1MiB, keep-tombstones: 24h } }
workload: { clients: 12, keys: 36, duration: 6s, think-time: 30ms, mix: [eventual-write, eventual-write, reconnect], background: [eventual] }
timeline:
  - { at: 1s, for: 5s, slow-reads: { node: all, by: 20ms..100ms, share: 50% } }
  - { at: 2s, every: 1s, until: 5s, crash: { node: random, restart: 100ms } }
expect: { all-steps: false }
