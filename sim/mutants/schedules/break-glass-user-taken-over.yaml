schedule: 1
name: break-glass-user-taken-over
seed: 12
cluster: { shards: 1, fidelity: adversarial, compact-entries: 20, iam: true, flare: { split-size: 16KiB, timestamp-window: 300ms } }
clocks:
  n1: { skew: -651ms, drift: -457ppm }
  n2: { skew: 1.171s, drift: -226ppm }
  n3: { skew: 82ms, drift: -35ppm }
workload: { clients: 8, watchers: 0, keys: 3, operations: 700, duration: 16s, think-time: 274.285ms, in-flight: 2 }
timeline:
  - { at: 2.19078s, for: 5.025988s, flap: { from: n1, to: rest, up: 171.84ms, down: 1.397228s } }
  - { at: 3.739144s, change-shards: { node: n1, shards: 0, restart: 2.033991s } }
expect: { all-steps: false }
