# An example image with a GPU prover. Build troika-pool:0.19.0 first, put your program next to this file as `prover`, then run:
#   docker build -t troika-gpu:0.19.0 .
# Build a Rust prover, such as troika-sp1, with RUSTFLAGS="-C target-cpu=native" on the same type of machine as your nodes.
# If their CPUs differ, target the oldest, as in target-cpu=x86-64-v3. Otherwise the prover crashes there with SIGILL.
FROM troika-pool:0.19.0 AS troika

# Choose the version of CUDA that your prover needs. The driver comes from the node.
FROM nvidia/cuda:12.8.1-runtime-ubuntu24.04
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates libatomic1 tini && rm -rf /var/lib/apt/lists/* \
  && install -d -o 1000 -g 1000 /home/node
COPY --from=troika /usr/local/bin/node /usr/local/bin/
COPY --from=troika /opt/troika /opt/troika
# Copies the entire directory, including anything that your prover would otherwise download in every new pod.
COPY . /opt/prover/
# GKE mounts the driver here, where the CUDA image doesn't look. Without this, the pod becomes ready but every proof fails.
ENV LD_LIBRARY_PATH=/usr/local/nvidia/lib64:$LD_LIBRARY_PATH

ENV HOME=/home/node PATH=/opt/troika/node_modules/.bin:$PATH
# Without CIRCUITS, the pool would also prove built-in circuits, and would report ready even if your prover cannot start.
ENV PROVERS_FILE=/opt/prover/provers.json CIRCUITS=range-v1
USER 1000:1000
WORKDIR /home/node
ENTRYPOINT ["tini", "--", "troika-pool"]
