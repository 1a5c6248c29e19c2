# yaml-language-server: $schema=../schedule.schema.json
# GitLab, 31 January 2017. While repairing a secondary, an engineer removed the data directory of
# the primary instead. Hours of data were lost.
# Source: https://about.gitlab.com/blog/postmortem-of-database-outage-of-january-31/
# Modelled: a follower is behind, and the leader's directory is erased. The empty node must not vote
# as its former self, and no acknowledged write may be lost.
# Not modelled: the secondary had been erased too, and the backups failed. No cluster of three
# survives the loss of two disks.
schedule: 1
name: GitLab 2017, the leader's directory is deleted
seed: 1
cluster: { compact-entries: 60 }
workload: { clients: 3, watchers: 1, duration: 20s, think-time: 150ms }
timeline:
  - { at: 2500ms, transfer: { node: n1 } }
  - { at: 3s, stop: { node: n3, restart: 5s } }
  - {
      at: 5900ms,
      call: { client: user, node: n1, put: { key: /project, value: saved }, expect: ok },
    }
  - { at: 6s, wipe: { node: n1, restart: 500ms, rejoin: false } }
  - { at: 20s, call: { client: user, node: n1, get: { key: /project }, returns: saved } }
  - { at: 20s, call: { client: user, node: n3, get: { key: /project }, returns: saved } }
expect:
  marks: [membership.rejoined]
  # There is no quorum until n3 is back.
  outage: { min: 2s, max: 6s }
  windows:
    - { from: 17s, success: { min: 100% } }
