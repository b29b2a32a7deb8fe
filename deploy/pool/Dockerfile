# The small image, for pools. Put the output of `npm run pack:pool` next to this file, then run: docker build -t troika-pool:0.19.0 .
FROM node:26-bookworm-slim

# Provers that download files need the system's CA certificates. tini reaps processes that provers leave behind.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates tini && rm -rf /var/lib/apt/lists/*

WORKDIR /opt/troika
# With a lock file next to this file, every build installs the same transitive dependencies. See docs/containers.md.
COPY troika-pool-0.19.0.tgz package*.json ./
# Additional packages, such as those for Noir (see docs/noir.md).
ARG PACKAGES=""
RUN npm install --no-audit --no-fund --save-exact ./troika-pool-0.19.0.tgz $PACKAGES && npm cache clean --force
ENV PATH=/opt/troika/node_modules/.bin:$PATH

# The user `node`, as a number so that Kubernetes can see that it is not root.
USER 1000:1000
# Mount a volume here for the spool, the proving keys and the provers' downloads.
WORKDIR /home/node
ENTRYPOINT ["tini", "--", "troika-pool"]
