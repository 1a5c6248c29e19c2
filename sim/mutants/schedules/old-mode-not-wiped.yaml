# Deleted keys are soon collected in strong mode, so that no tombstone hides their old eventual rows.
schedule: 1
name: old-mode-not-wiped
seed: 1
cluster:
  nodes: 1
  flare: { split-size: 64KiB, keep-versions: 1s, collect-every: 1s, keep-tombstones: 60m }
workload:
  clients: 2
  keys: 18
  duration: 30s
  think-time: 300ms
  mix: [delete, delete, eventual-write, eventual-read, scan]
  background: [eventual, modes]
