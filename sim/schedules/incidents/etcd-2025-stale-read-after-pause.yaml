# yaml-language-server: $schema=../schedule.schema.json
# etcd issue 20418, July 2025. Members that were paused and resumed served stale linearizable reads.
# Source: https://github.com/etcd-io/etcd/issues/20418
# Modelled: a leader and then a follower are paused while a key changes. Each finds a read waiting
# when it resumes, and must return the new value or fail.
# Not modelled: pauses between any two instructions. A simulated node pauses between two inputs.
schedule: 1
name: etcd 2025, reads after a pause
seed: 1
workload: { clients: 3, watchers: 1, duration: 18s, think-time: 150ms }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - { at: 3s, call: { client: writer, node: n2, put: { key: /x, value: first }, expect: ok } }
  - { at: 4s, for: 6s, pause: { node: n1 } }
  - { at: 9s, call: { client: writer, node: n2, put: { key: /x, value: second }, expect: ok } }
  - {
      at: 9900ms,
      call:
        { client: reader, node: n1, get: { key: /x }, returns: second, expect: [ok, unavailable] },
    }
  - { at: 12s, transfer: { node: n2 } }
  - { at: 13s, for: 2s, pause: { node: n3 } }
  - { at: 14s, call: { client: writer, node: n2, put: { key: /x, value: third }, expect: ok } }
  - {
      at: 14900ms,
      call:
        { client: reader, node: n3, get: { key: /x }, returns: third, expect: [ok, unavailable] },
    }
  - { at: 18s, call: { client: reader, node: n3, get: { key: /x }, returns: third } }
expect:
  outage: { max: 5100ms }
  windows:
    - { from: 4s, to: 9s, leader-changes: { min: 1 } }
