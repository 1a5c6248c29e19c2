cluster: { name: demo, secret: only-for-this-example, nodes: [n1, n2, n3] }
node: n3
data: ./data/n3
links:
  host: 127.0.0.1
  port: 24903
  bootstrap: [127.0.0.1:24901, 127.0.0.1:24902, 127.0.0.1:24903]
log: { level: error }
