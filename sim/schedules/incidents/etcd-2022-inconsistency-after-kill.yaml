# yaml-language-server: $schema=../schedule.schema.json
# etcd 3.5.0 to 3.5.2, March 2022. The applied index was not saved atomically with the data, so a
# member that was killed under load could skip entries and diverge from the others.
# Source: https://github.com/etcd-io/etcd/issues/13766
# Modelled: kills under load at each stage of a write, on a disk that can keep the log and lose the
# data. The simulator compares the members' states at every applied index.
# Not modelled: the lack of memory that caused the kills.
schedule: 1
name: etcd 2022, members are killed under load
seed: 1
cluster: { compact-entries: 200 }
workload: { clients: 6, watchers: 1, duration: 14s, think-time: 100ms }
timeline:
  - { at: 3s, every: 3s, until: 9s, crash: { node: follower, point: queued, restart: 300ms } }
  - { at: 4s, every: 3s, until: 10s, crash: { node: follower, point: in-flight, restart: 300ms } }
  - { at: 5s, every: 3s, until: 8s, crash: { node: follower, point: durable, restart: 300ms } }
  - { at: 11s, crash: { node: leader, point: in-flight, restart: 300ms } }
  - { at: 16s, call: { client: check, put: { key: /last, value: same }, expect: ok } }
  - {
      at: 17s,
      call: { client: check, node: n1, get: { key: /last, serializable: true }, returns: same },
    }
  - {
      at: 17s,
      call: { client: check, node: n2, get: { key: /last, serializable: true }, returns: same },
    }
  - {
      at: 17s,
      call: { client: check, node: n3, get: { key: /last, serializable: true }, returns: same },
    }
expect:
  outage: { max: 4s }
  success: { min: 90% }
  windows:
    - { to: 11s, leader-changes: { max: 0 } }
