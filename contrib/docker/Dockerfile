# The build context is a directory with one release archive. See docs/guides/containers.md.
FROM docker.io/library/debian:bookworm-slim

# Node.js cannot reap orphans, such as the children of an actor process that was killed.
RUN apt-get update && apt-get install -y --no-install-recommends tini && rm -rf /var/lib/apt/lists/*

# This unpacks the archive, which has Node.js and all dependencies.
ADD plasma-*-linux-*.tar.gz /opt/
RUN ln -s /opt/plasma-*/plasma /opt/plasma-*/flaredb /usr/local/bin/ \
  && install -D -m 644 /opt/plasma-*/contrib/docker/node.yaml /etc/plasma/node.yaml \
  && install -d -m 770 -o 1000 -g 0 /var/lib/plasma

LABEL org.opencontainers.image.title="Plasma" \
  org.opencontainers.image.description="An actor-model cluster runtime" \
  org.opencontainers.image.version="0.6.0" \
  org.opencontainers.image.licenses="Apache-2.0"

# Reduces memory use with glibc.
ENV MALLOC_ARENA_MAX=2
USER 1000:1000
# Commands that run beside the config find the node without flags.
WORKDIR /etc/plasma
VOLUME /var/lib/plasma
EXPOSE 2379 8081 24791/udp 24791/tcp
HEALTHCHECK --interval=30s --timeout=15s --start-period=2m CMD ["plasma", "ready", "node.yaml"]
ENTRYPOINT ["tini", "--", "plasma"]
CMD ["node", "--config", "node.yaml"]
