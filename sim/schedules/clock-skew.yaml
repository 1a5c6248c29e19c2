# yaml-language-server: $schema=schedule.schema.json
# Wall clocks jump and monotonic clocks drift. No lease may expire early.
schedule: 1
name: leases under clock skew
seed: 404
cluster: { nodes: 3 }
clocks:
  n1: { skew: 30s, drift: 400ppm }
  n2: { skew: -30s, drift: -400ppm }
workload: { clients: 8, keys: 8, operations: 2000, think-time: 40ms }
timeline:
  - every: 3s
    until: 21s
    clock: { node: leader, jump: -20s, drift: 500ppm }
  - at: 6s
    transfer: { node: follower }
  - at: 12s
    crash: { node: leader, restart: 2s }
