# The disks stall, so the oracle cannot extend its window. Its successor has a clock that is behind, and
# starts at the end of the stored window.
schedule: 1
name: the oracle runs out of its window
seed: 2
cluster: { flare: { split-size: 64KiB, timestamp-window: 300ms } }
clocks: { n1: { skew: 20s } }
workload: { clients: 4, keys: 2, duration: 8s, think-time: 100ms, mix: [timestamps], late: { share: 0%, by: 0ms } }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - { at: 4s, for: 1500ms, stall-disk: { node: n1 } }
  - { at: 3900ms, for: 1500ms, stall-disk: { node: n2 } }
  - { at: 5300ms, crash: { node: [n1, n2], restart: 200ms } }
  - { at: 5310ms, clock: { node: n1, jump: -20s } }
