# A store reads many pages of leases over a slow link. Meanwhile the newest lease, which has a key, is revoked.
schedule: 1
name: backup-of-later-leases
seed: 1
cluster: { nodes: 1, joining-nodes: 1 }
workload: { clients: 1, watchers: 0, duration: 12s, think-time: 2s, backups: true }
timeline:
  - { at: 500ms, join: { node: n2, role: store } }
  - { at: 500ms, every: 10ms, until: 900ms, call: { client: a, grant: { lease: old, ttl: 60s } } }
  - { at: 2s, for: 10s, degrade-network: { latency: 20ms..40ms } }
  - { at: 2s, every: 100ms, until: 12s, call: { client: a, grant: { lease: new, ttl: 60s } } }
  - { at: 2001ms, every: 100ms, until: 12s, call: { client: a, put: { key: /x, value: x, lease: new } } }
  - { at: 2090ms, every: 100ms, until: 12s, call: { client: a, revoke: { lease: new } } }
expect: { all-steps: false }
