# Only n3 makes the last eventual writes durable: the other disks stall, and then all nodes lose
# power. n3 returns after its replica has been replaced, and must hand those rows over. A slow
# network lets it learn of its removal before anti-entropy has copied them.
schedule: 1
name: a removed replica has the only copy of some rows
seed: 10
cluster: { joining-nodes: 1, flare: { split-size: 64KiB, store-down-time: 3s, keep-tombstones: 60m } }
workload: { clients: 3, keys: 2, think-time: 100ms, mix: [eventual-write, eventual-write, eventual-read], duration: 8s, background: [eventual] }
timeline:
  - { at: 7s, for: 1s, stall-disk: { node: n1 } }
  - { at: 7s, for: 1s, stall-disk: { node: n2 } }
  - { at: 7990ms, crash: { node: n1, restart: 200ms } }
  - { at: 7990ms, crash: { node: n2, restart: 200ms } }
  - { at: 7990ms, crash: { node: n3, restart: 14s } }
  - { at: 8500ms, join: { node: n4, role: store } }
  - { at: 8s, for: 18s, idle: {} }
  - { at: 21s, for: 5s, degrade-network: { latency: 150ms..200ms } }
expect: { marks: [eventual.handoff-completed] }
