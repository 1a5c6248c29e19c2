# yaml-language-server: $schema=../schedule.schema.json
# GitHub, 21 October 2018. The primary site was cut off for 43 s. The other sites promoted new
# primaries, while the old ones had accepted writes that were not replicated.
# Source: https://github.blog/news-insights/company-news/oct21-post-incident-analysis/
# Modelled: the partition, with the leader on the smaller side. Only the larger side may accept
# writes, and it must have every earlier one.
# Not modelled: MySQL's asynchronous replication, and the distance between the sites.
schedule: 1
name: GitHub 2018, the primary site is cut off
seed: 1
cluster: { nodes: 5 }
workload: { clients: 2, watchers: 0, duration: 50s, think-time: 600ms }
timeline:
  - { at: 3s, transfer: { node: n1 } }
  - { at: 4900ms, call: { client: east, node: n1, put: { key: /row, value: before }, expect: ok } }
  - { at: 5s, for: 43s, partition: { groups: [[n1, n2], [n3, n4, n5]] } }
  - {
      at: 5100ms,
      call: { client: east, node: n1, put: { key: /row, value: east }, expect: unavailable },
    }
  - { at: 10s, call: { client: west, node: n4, get: { key: /row }, returns: before } }
  - {
      at: 10s,
      every: 2s,
      until: 46s,
      call: { client: west, node: n4, put: { key: /row, value: west }, expect: ok },
    }
  - { at: 20s, call: { client: east, node: n2, get: { key: /row }, expect: unavailable } }
  - { at: 52s, call: { client: east, node: n1, get: { key: /row }, returns: west } }
expect:
  marks: [raft.quorum-lost]
  outage: { max: 5100ms }
  windows:
    - { from: 5s, to: 10s, leader-changes: { min: 1 } }
    - { from: 10s, leader-changes: { max: 0 } }
