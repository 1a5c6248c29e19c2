apiVersion: v2
name: plasma
description: A Plasma cluster, with TLS and IAM
# The chart's own version. The value `image` selects Plasma's.
version: 1.1.0
kubeVersion: ">=1.27.0-0"
