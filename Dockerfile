# Builds the same image as `make image`, without Rust on the host. See docs/guides/containers.md.

# It must have Rust, a C compiler with a static C library, Bash, Python 3, CA certificates and time zones.
ARG BUILD_IMAGE=docker.io/library/rust:1.100-bookworm
ARG BASE_IMAGE=scratch

FROM ${BUILD_IMAGE} AS build
WORKDIR /src
COPY . .

# Any value adds the recommended etcd, for Compose.
ARG WITH_ETCD=
# The download comes first, so that its failure does not waste the long build.
RUN bash -euo pipefail -c '. scripts/lib.sh; \
    etcd=; [ -z "$WITH_ETCD" ] || etcd=$(recommended_etcd); \
    echo "$etcd" >/etcd-folder'

# The Cargo profile. `quick` builds sooner, and gives an unoptimised binary for trials.
ARG PROFILE=release
# The commit that `cetcd version` reports.
ARG COMMIT=
# One step, so that the layer does not keep gigabytes of intermediate files.
RUN bash -euo pipefail -c '. scripts/lib.sh; \
    CETCD_BUILD_COMMIT=$COMMIT build_release "$PROFILE"; \
    scripts/sbom "$(source_version)" >sbom.json; \
    mkdir /image; \
    etcd=$(cat /etcd-folder); \
    scripts/image ${etcd:+--etcd "$etcd"} --layer "target/$(profile_folder "$PROFILE")/cetcd" sbom.json | tar --extract --numeric-owner --directory /image; \
    rm -r target'

FROM ${BASE_IMAGE}
COPY --from=build /image/ /
# scripts/image has the same settings.
LABEL org.opencontainers.image.licenses=Apache-2.0
ENV PATH=/usr/bin HOME=/var/lib/cetcd CETCD_DATA_DIR=/var/lib/cetcd/data
USER 65532:65532
WORKDIR /var/lib/cetcd
VOLUME /var/lib/cetcd
ENTRYPOINT ["/usr/bin/cetcd"]
CMD ["serve"]
