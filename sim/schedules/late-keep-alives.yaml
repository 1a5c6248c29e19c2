# yaml-language-server: $schema=schedule.schema.json
# Slow disks keep the revokes of expired leases uncommitted, while the leader can still confirm its term.
# The first keep-alive of each of these leases arrives in that time, and must not renew it. The lease
# that is renewed throughout must survive.
schedule: 1
name: keep-alives arrive just after the deadline
seed: 1
workload: { clients: 1, watchers: 0, keys: 2, duration: 8s, think-time: 1s }
timeline:
  - { at: 3s, call: { client: holder, grant: { lease: held, ttl: 2s }, expect: ok } }
  - { at: 3s, call: { client: a, grant: { lease: a, ttl: 2s }, expect: ok } }
  - { at: 3s, call: { client: b, grant: { lease: b, ttl: 2s }, expect: ok } }
  - { at: 3s, call: { client: c, grant: { lease: c, ttl: 2s }, expect: ok } }
  - {
      at: 3500ms,
      every: 20ms,
      until: 7s,
      call: { client: holder, keep-alive: { lease: held }, expect: ok },
    }
  - { at: 4900ms, for: 2s, slow-disk: { node: all, sync: 900ms } }
  - { at: 5200ms, call: { client: a, keep-alive: { lease: a } } }
  - { at: 5550ms, call: { client: b, keep-alive: { lease: b } } }
  - { at: 5800ms, call: { client: c, keep-alive: { lease: c } } }
