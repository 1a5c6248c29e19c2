# Keys have many versions, and the collector drops them between two pages of a slow scan.
schedule: 1
name: reverse-scan-keeps-old-version
seed: 4
cluster: { nodes: 1, flare: { split-size: 1MiB, keep-versions: 1s, collect-every: 200ms } }
workload: { clients: 10, keys: 18, duration: 8s, think-time: 100ms, mix: [put, put, batch, delete-range, scan, scan, scan] }
timeline:
  - { at: 0s, for: 8s, slow-reads: { node: n1, by: 20ms..200ms, share: 50% } }
