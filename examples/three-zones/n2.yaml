cluster:
  name: three-zones
  secret: ${PLASMA_SECRET}
  nodes: [n1, n2, n3, n4, n5]
node: n2
data: /var/lib/plasma
access: iam
client: { host: 0.0.0.0, port: 2379, advertise: n2.example }
http: { host: 0.0.0.0, port: 2381 }
tls: { cert: n2.crt, key: n2.key }
links:
  { host: 0.0.0.0, port: 24791, bootstrap: [n1.example:24791, n3.example:24791, n5.example:24791] }
flare: { labels: [zone=a] }
