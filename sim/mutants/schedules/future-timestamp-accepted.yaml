# n2 is cut off while its clock runs fast, so no other node corrects its time. It stamps its rows with that time.
schedule: 1
name: future-timestamp-accepted
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 6, keys: 2, duration: 10s, think-time: 100ms, mix: [eventual-write], background: [eventual] }
timeline:
  - { at: 2s, for: 7s, partition: { from: n2, to: rest } }
  - { at: 2s, clock: { node: n2, drift: 400000ppm } }
  - { at: 2s, for: 7s, probe: { node: n2, calls: eventual, interval: 500ms } }
  - { at: 9s, clock: { node: n2, drift: 0ppm } }
