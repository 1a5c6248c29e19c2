# yaml-language-server: $schema=../schedule.schema.json
# etcd issue 11220, October 2019. After its host was powered off, a member found a wrong checksum in
# its write-ahead log and could not start.
# Source: https://github.com/etcd-io/etcd/issues/11220
# Modelled: the leader loses power and a bit of its log flips. It must refuse to start. The operator
# empties its directory and rejoins, while the others keep serving.
# Not modelled: damage to the last record, which looks like a torn write, and a cluster of one.
schedule: 1
name: etcd 2019, a damaged log after a power failure
seed: 1
workload: { clients: 3, watchers: 1, duration: 16s, think-time: 150ms }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - {
      at: 4900ms,
      call: { client: user, node: n1, put: { key: /config, value: saved }, expect: ok },
    }
  - { at: 5s, corrupt-disk: { node: n1, part: log, damage: flip } }
  - { at: 16s, call: { client: user, node: n1, get: { key: /config }, returns: saved } }
expect:
  marks: [disk.damage-detected, membership.rejoined]
  outage: { max: 4s }
  windows:
    - { from: 13s, success: { min: 100% } }
