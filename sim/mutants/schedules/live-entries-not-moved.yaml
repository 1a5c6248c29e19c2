# A follower catches up on the system group in blocks of many entries. Chainfire's writes then push those blocks out of
# their segments, before all nodes restart.
schedule: 1
name: live-entries-not-moved
seed: 2
cluster: { compact-entries: 100, keep-entries: 10 }
workload: { clients: 6, watchers: 0, duration: 5s, think-time: 60ms, value-size: 200B, tickets: true }
timeline:
  - { at: 500ms, every: 1500ms, until: 4s, crash: { node: follower, restart: 700ms } }
  - { at: 4800ms, crash: { node: all, restart: 200ms } }
expect: { all-steps: false }
