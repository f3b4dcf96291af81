# One node of Flotilla:
#
#   docker build --tag flotilla .
#   docker run -p 7400:7400 -p 7402:7402 -p 9092:9092 flotilla
#
# Every client that reaches these ports has full access, unless `auth.enabled` is set.

# cluster/image replaces this stage with a binary that is already built. It needs no feature of BuildKit.
FROM rust:1.95-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends libclang-dev && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# `dist` is the profile of releases, and takes longer. With `dev`, the binary is not optimised.
ARG PROFILE=release
# For `flotilla --version`, if the sources are not a clone.
ARG SOURCE_COMMIT
RUN .ci/rocksdb build && \
    ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR=$(.ci/rocksdb path) CARGO_INCREMENTAL=0 CARGO_PROFILE_DIST_DEBUG=false \
    cargo build --locked --profile "$PROFILE" --package flotilla && \
    cluster/image-files target/*/flotilla /out && \
    rm -r target

FROM debian:bookworm-slim
LABEL org.opencontainers.image.title=Flotilla org.opencontainers.image.licenses=Apache-2.0

# A volume at /etc/flotilla gets the owner of the directory. The nodes of the compose file share a key there.
# Platforms that assign another user put it into group 0.
RUN useradd --system --uid 7400 --home-dir /var/lib/flotilla --create-home --shell /usr/sbin/nologin flotilla && \
    install --directory --owner flotilla --group 0 --mode 775 /etc/flotilla /var/lib/flotilla
COPY --from=build /out/ /

# A number, so that Kubernetes can verify `runAsNonRoot`.
USER 7400
WORKDIR /var/lib/flotilla
VOLUME /var/lib/flotilla

# gRPC, peers, HTTP, text, the schema registry, Kafka Connect's REST interface if `listen.connect` is set, and Kafka's protocol.
EXPOSE 7400 7401 7402 7403 8081 8083 9092

# Unlike a request to /readyz, this works with any address, with TLS, and if clients need certificates.
ENV FLOTILLA_NODE_READY_FILE=/dev/shm/flotilla-ready
HEALTHCHECK --interval=2s --timeout=2s --start-period=30s --retries=5 \
    CMD find "$FLOTILLA_NODE_READY_FILE" -newermt '3 seconds ago' | grep -q . || { echo "not ready: /readyz has the reasons"; exit 1; }

STOPSIGNAL SIGTERM
ENTRYPOINT ["entrypoint"]
CMD ["server"]
