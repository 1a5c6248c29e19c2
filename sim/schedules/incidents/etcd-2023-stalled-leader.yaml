# yaml-language-server: $schema=../schedule.schema.json
# etcd issue 15247, February 2023. A leader that was stuck in fdatasync did not notice that it had
# been replaced, and revoked all leases although their clients kept renewing them.
# Source: https://github.com/etcd-io/etcd/issues/15247
# Modelled: a disk that stalls for 30 s under the leader, and a lease that is renewed elsewhere.
# Not modelled: the report's other cause, a leader that is starved of CPU.
schedule: 1
name: etcd 2023, the leader's disk stalls
seed: 1
workload: { clients: 4, watchers: 1, duration: 38s, think-time: 250ms }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - { at: 3s, call: { client: service, node: n2, grant: { lease: session, ttl: 10s }, expect: ok } }
  - {
      at: 3s,
      call:
        {
          client: service,
          node: n2,
          put: { key: /service, value: up, lease: session },
          expect: ok,
        },
    }
  - {
      at: 4s,
      every: 2s,
      until: 38s,
      call:
        { client: service, node: n2, keep-alive: { lease: session }, expect: [ok, unavailable] },
    }
  - { at: 5s, for: 30s, stall-disk: { node: n1 } }
  - {
      at: 12s,
      every: 1s,
      until: 34s,
      call: { client: writer, node: n3, put: { key: /counter, value: x }, expect: ok },
    }
  - { at: 38s, call: { client: writer, node: n1, get: { key: /service }, returns: up } }
expect:
  marks: [raft.disk-stalled]
  outage: { max: 4s }
  windows:
    - { from: 5s, to: 12s, leader-changes: { min: 1, max: 1 } }
    - { from: 12s, leader-changes: { max: 0 }, outage: { max: 1100ms } }
