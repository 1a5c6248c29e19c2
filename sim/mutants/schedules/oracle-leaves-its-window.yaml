# The disk stalls, so the oracle cannot extend its window. After a power failure, the clock is behind, and the
# next oracle starts at the end of the stored window.
schedule: 1
name: oracle-leaves-its-window
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB, timestamp-window: 300ms } }
workload: { clients: 4, keys: 2, duration: 5s, think-time: 50ms, mix: [timestamps] }
timeline:
  - { at: 2s, for: 900ms, stall-disk: { node: n1 } }
  - { at: 2800ms, crash: { node: n1, restart: 200ms } }
  - { at: 2810ms, clock: { node: n1, jump: -20s } }
expect: { all-steps: false }
