# The leader is cut off, and its slow clock keeps it from stepping down. A client renews a lease through
# it, while the successor lets that lease expire.
schedule: 1
name: a deposed leader gets keep-alives
seed: 135
workload: { clients: 3, watchers: 0, duration: 9s, think-time: 100ms }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - { at: 2800ms, call: { client: holder, node: n1, grant: { lease: lock, ttl: 2s } } }
  - { at: 2900ms, clock: { node: n1, drift: -500000ppm } }
  - { at: 3s, for: 6s, partition: { from: n1, to: rest } }
  - {
      at: 3100ms,
      every: 200ms,
      until: 9s,
      call: { client: holder, node: n1, keep-alive: { lease: lock } },
    }
expect: { all-steps: false }
