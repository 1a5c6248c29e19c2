# The build context is a directory with one release tarball. See docs/guides/containers.md.
FROM node:24-slim

# Node.js cannot reap orphans, such as the children of an actor process that was killed.
RUN apt-get update && apt-get install -y --no-install-recommends tini && rm -rf /var/lib/apt/lists/*

COPY plasma-cluster-*.tgz /tmp/plasma.tgz
RUN npm install --global --ignore-scripts --cache /tmp/npm /tmp/plasma.tgz \
  && rm -rf /tmp/npm /tmp/plasma.tgz \
  && install -D -m 644 /usr/local/lib/node_modules/plasma-cluster/contrib/docker/node.yaml /etc/plasma/node.yaml \
  && install -d -m 770 -o 1000 -g 0 /var/lib/plasma

# Reduces memory use with glibc.
ENV MALLOC_ARENA_MAX=2
USER 1000:1000
# Commands that run beside the config find the node without flags.
WORKDIR /etc/plasma
VOLUME /var/lib/plasma
EXPOSE 2379 8081 24791/udp 24791/tcp
ENTRYPOINT ["tini", "--", "plasma"]
CMD ["node", "--config", "node.yaml"]
