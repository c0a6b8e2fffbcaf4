# The image of Cairn, which runs without root. It needs BuildKit (before Docker 23: DOCKER_BUILDKIT=1),
# podman or buildah.
#
#   Compile Cairn, in the root of the repository:
#     docker build -f docker/Dockerfile -t cairn --build-arg CAIRN_COMMIT=$(git rev-parse HEAD) .
#   Use an existing binary; the context is its directory:
#     docker build -f docker/Dockerfile -t cairn --build-arg BINARY=prebuilt target/release
#   For the other architecture, add `--platform linux/arm64` or `--platform linux/amd64`.
#   podman and buildah keep the health check only in images with `--format docker`.
#
#   build ────┐
#   released ─┼─ BINARY ─> binary ──┐
#   prebuilt ─┘                     ├─> the image, on BASE (tools)
#                         layout ───┘

# The compiler, in the version of rust-toolchain.toml.
ARG RUST=rust:1.100-slim-bookworm
# The base image. Its glibc must not be older than that of the compiler. It does not need a shell.
ARG BASE=tools
# The stage that has the binary: `build`, `prebuilt` or `released`.
ARG BINARY=build

FROM ${RUST} AS build
# jemalloc is built with make.
RUN apt-get update && apt-get install --yes --no-install-recommends make
WORKDIR /source
COPY . .
# The commit for `cairn --version`, because the context has no repository.
ARG CAIRN_COMMIT=
# The builds for several architectures run at the same time, and must not share their output.
ARG TARGETARCH
# Cargo compares the times of files, and COPY keeps them. Without `touch`, it would take the cached output of a checkout that
# was built later for the output of this one. Only the dependencies are reused.
RUN --mount=type=cache,id=cairn-registry-${TARGETARCH},target=/usr/local/cargo/registry \
    --mount=type=cache,id=cairn-target-${TARGETARCH},target=/source/target,sharing=locked \
    find . -path ./target -prune -o -type f -exec touch {} + \
    && cargo build --locked --release --package cairn \
    && install -D target/release/cairn /cairn \
    && install -D -m 644 LICENSE /licenses/LICENSE

FROM scratch AS prebuilt
COPY cairn /cairn
# The context has no licences, so the folder stays empty.
WORKDIR /licenses

# The context is target/image of `cargo xtask release`. Artifacts of a workflow lose their permissions.
FROM scratch AS released
ARG TARGETARCH
COPY --chmod=755 ${TARGETARCH}/cairn /cairn
COPY licenses /licenses

# Buildah 1.28 ignores the defaults above when it selects the stages, so they are repeated here and for BASE.
FROM ${BINARY:-build} AS binary

# Docker gives a new volume the owner of the directory in the image.
FROM scratch AS layout
WORKDIR /empty

# What scripts and health checks call in the image of MinIO. Cairn knows under which name it runs.
FROM debian:bookworm-slim AS tools
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates curl \
    && rm -rf /var/lib/apt/lists/* \
    && ln -s /usr/local/bin/cairn /usr/bin/minio \
    && ln -s /usr/local/bin/cairn /usr/bin/mc

FROM ${BASE:-tools}
ARG VERSION=0.6.0
LABEL org.opencontainers.image.title="Cairn" \
      org.opencontainers.image.description="An S3-compatible object store: acknowledged means durable." \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=binary /cairn /usr/local/bin/cairn
COPY --from=binary /licenses /usr/share/doc/cairn
# /data has the data of a process. /join has the secret or the tokens with which processes join a cluster.
COPY --from=layout --chown=10001:10001 /empty /data
COPY --from=layout --chown=10001:10001 /empty /join

# Other containers and the host cannot reach the loopback address of a container.
ENV CAIRN_LISTEN=:9000 \
    CAIRN_NODE_LISTEN=:9100
# MINIO_ADDRESS and some other variables of MinIO stand for options.
ENV CAIRN_MINIO_VARIABLES=on
# Kubernetes cannot check `runAsNonRoot` with a user name.
USER 10001:10001
WORKDIR /data
VOLUME /data
# S3 and the web console of a server or a gateway, and QUIC between the members of a cluster.
EXPOSE 9000/tcp 9001/tcp 9100/udp
# Cairn completes the current requests. A metadata leader first transfers its role.
STOPSIGNAL SIGTERM
# For a server or a gateway. Storage nodes need `cairn health --node /data`, because they have no HTTP port.
HEALTHCHECK --interval=10s --timeout=6s --start-period=60s --retries=3 \
    CMD ["/usr/local/bin/cairn", "health"]
ENTRYPOINT ["/usr/local/bin/cairn"]
CMD ["server", "/data"]
