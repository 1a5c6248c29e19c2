# Node 2 of a local three-node cluster. `plasma config schema` describes every key.
cluster:
  name: demo
  secret: ${PLASMA_SECRET:-demo-secret-for-this-machine-only}
  nodes: [n1, n2, n3]
node: n2
data: ./data/n2
client: { host: 127.0.0.1, port: 2479 }
http: { host: 127.0.0.1, port: 8082 }
links:
  host: 127.0.0.1
  port: 24792
  bootstrap: ["127.0.0.1:24791", "127.0.0.1:24792", "127.0.0.1:24793"]
access: open
