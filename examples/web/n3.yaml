# Node 3 of a local three-node cluster for the web examples. `plasma config schema` describes every key.
cluster:
  name: web
  secret: ${PLASMA_SECRET:-demo-secret-for-this-machine-only}
  nodes: [n1, n2, n3]
node: n3
data: ./data/n3
client: { host: 127.0.0.1, port: 2579, allowedOrigins: ["http://127.0.0.1:8000"] }
http: { host: 127.0.0.1, port: 8083 }
links:
  host: 127.0.0.1
  port: 24793
  bootstrap: ["127.0.0.1:24791", "127.0.0.1:24792", "127.0.0.1:24793"]
access: iam
users: { issuer: "http://127.0.0.1:8000", audience: examples, port: 2581 }
