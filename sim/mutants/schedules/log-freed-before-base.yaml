# A single client makes each entry a row of its own, so a compaction covers more rows than an input may write.
schedule: 1
name: a long log is compacted
seed: 1
cluster: { nodes: 1, compact-entries: 600, keep-entries: 10 }
workload: { clients: 1, watchers: 0, operations: 1500, think-time: 1ms }
timeline: []
