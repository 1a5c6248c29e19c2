# yaml-language-server: $schema=../schedule.schema.json
# Jepsen's analysis of etcd 3.4.3, January 2020. A lock's lease can expire while its holder is
# paused, so two clients believe that they hold it, and updates are lost.
# Source: https://jepsen.io/analyses/etcd-3.4.3
# Modelled: the pause, the second holder, and the remedy: a write that compares the lock's lease.
# Not modelled: etcd's Lock RPC, and its failure to check the lease of a waiting client.
schedule: 1
name: Jepsen 2020, a lock holder is paused
seed: 1
workload: { clients: 0, watchers: 0 }
timeline:
  - { at: 3s, call: { client: alice, grant: { lease: a, ttl: 2s }, expect: ok } }
  - at: 3100ms
    call:
      client: alice
      txn:
        compare: [{ key: /lock, exists: false }]
        success: [{ put: { key: /lock, value: alice, lease: a } }]
      expect: ok
  - {
      at: 3500ms,
      every: 500ms,
      until: 5s,
      call: { client: alice, keep-alive: { lease: a }, expect: ok },
    }
  - { at: 5200ms, for: 5s, pause-client: { client: alice } }
  # Alice decides to write during the pause. The request leaves when she resumes.
  - at: 5300ms
    call:
      client: alice
      txn:
        compare: [{ key: /lock, lease: a }]
        success: [{ put: { key: /balance, value: from alice } }]
      expect: compare-failed
  - { at: 6500ms, call: { client: bob, node: follower, get: { key: /lock }, returns: alice } }
  - { at: 9s, call: { client: bob, node: follower, grant: { lease: b, ttl: 10s }, expect: ok } }
  - at: 9100ms
    call:
      client: bob
      node: follower
      txn:
        compare: [{ key: /lock, exists: false }]
        success:
          - put: { key: /lock, value: bob, lease: b }
          - put: { key: /balance, value: from bob }
      expect: ok
  - { at: 11s, call: { client: alice, keep-alive: { lease: a }, expect: not-found } }
  - { at: 11s, call: { client: bob, get: { key: /balance }, returns: from bob } }
expect: { success: { min: 100% }, leader-changes: { max: 0 } }
