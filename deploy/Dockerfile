# The full image, for hosts and backups. Put the output of `npm pack` next to this file, then run: docker build -t troika:0.19.0 .
# workerd needs glibc, so Alpine does not work.
FROM node:26-bookworm-slim

# workerd verifies an S3 store against the system's CA certificates. tini reaps processes that provers leave behind. rclone copies
# the files of a backup.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates rclone tini && rm -rf /var/lib/apt/lists/*

WORKDIR /opt/troika
# With a lock file next to this file, every build installs the same transitive dependencies. See docs/containers.md.
COPY troika-0.19.0.tgz package*.json ./
# Additional packages, such as those for Noir (see docs/noir.md).
ARG PACKAGES=""
RUN npm install --no-audit --no-fund --save-exact ./troika-0.19.0.tgz $PACKAGES && npm cache clean --force
ENV PATH=/opt/troika/node_modules/.bin:$PATH

# The user `node`, as a number so that Kubernetes can see that it is not root.
USER 1000:1000
# Mount a volume here for the spool, the proving keys and the provers' downloads.
WORKDIR /home/node
ENTRYPOINT ["tini", "--", "troika"]
CMD ["pool"]
