# Node 1 of a local three-node cluster for the web examples. `plasma config schema` describes every key.
cluster:
  name: web
  secret: ${PLASMA_SECRET:-demo-secret-for-this-machine-only}
  nodes: [n1, n2, n3]
node: n1
data: ./data/n1
client: { host: 127.0.0.1, port: 2379, allowedOrigins: ["http://127.0.0.1:8000"] }
http: { host: 127.0.0.1, port: 8081 }
links:
  host: 127.0.0.1
  port: 24791
  bootstrap: ["127.0.0.1:24791", "127.0.0.1:24792", "127.0.0.1:24793"]
access: iam
users: { issuer: "http://127.0.0.1:8000", audience: examples, port: 2381 }
