cluster: { name: demo, secret: only-for-this-example, nodes: [n1, n2, n3] }
node: n1
data: ./data/n1
links:
  host: 127.0.0.1
  port: 24901
  bootstrap: [127.0.0.1:24901, 127.0.0.1:24902, 127.0.0.1:24903]
log: { level: error }
