# yaml-language-server: $schema=schedule.schema.json
# Slow backups run on all members, while clients write, revoke leases and compact. The leader is cut
# off and later crashes, and members catch up by snapshots.
schedule: 1
name: backups under faults
seed: 2
cluster: { nodes: 3, compact-entries: 20 }
workload: { clients: 4, watchers: 0, keys: 8, operations: 1500, think-time: 40ms, backups: true }
timeline:
  - at: 0s
    for: 15s
    slow-reads: { node: all, by: 10ms..100ms }
  - at: 3s
    for: 4s
    partition: { from: leader, to: rest }
  - at: 9s
    crash: { node: leader, restart: 2s }
expect: { marks: [backup.finished, backup.revision-compacted, raft.snapshot-installed] }
