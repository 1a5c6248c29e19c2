# Pushed rows arrive late, after the replica has accepted newer writes of the same keys.
schedule: 1
name: eventual rows arrive late
seed: 7
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 3, keys: 2, mix: [eventual-write, eventual-write, eventual-read], duration: 7s, think-time: 100ms, background: [eventual] }
timeline:
  - { at: 3s, for: 4s, slow-disk: { node: all, sync: 50ms..300ms } }
  - { at: 4s, for: 3s, degrade-network: { latency: 300ms..900ms } }
expect: { all-steps: false }
