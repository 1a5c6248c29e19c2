# Transactions leave records of locks above the values of keys. Each new leader fills its cache anew, with
# pages that may end on such a record.
schedule: 1
name: scan-cache-settled-by-rollback
seed: 1
cluster: { flare: { split-size: 1MiB } }
workload: { clients: 8, keys: 18, duration: 4s, think-time: 30ms, mix: [put, lock-keys, lock-keys, lock-keys, lock-keys, scan, scan, scan, scan] }
timeline:
  - { at: 1s, every: 200ms, until: 3900ms, region: { action: transfer } }
expect: { all-steps: false }
