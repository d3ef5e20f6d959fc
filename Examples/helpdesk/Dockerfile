# The image of your worker: docker build --build-arg CHARD_URL -t helpdesk .
# It adds your program to Chard's image, which has the libraries and the health check. See docs/swift/deploying.md.
ARG SWIFT_IMAGE=swift:6.3-bookworm
ARG CHARD_IMAGE=chard:latest

FROM ${SWIFT_IMAGE} AS build
RUN apt-get update && apt-get install -y --no-install-recommends librabbitmq-dev libhiredis-dev libpq-dev zlib1g-dev \
      libbz2-dev liblzma-dev libzstd-dev libssl-dev libcurl4-openssl-dev libcjose-dev libsqlite3-dev pkg-config \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# Package.swift reads Chard's git URL from this variable.
ARG CHARD_URL
ARG PRODUCT=helpdesk-worker
# With this cache, later builds compile only what has changed.
RUN --mount=type=cache,target=/source/.build,sharing=locked \
    swift build -c release --static-swift-stdlib --product "$PRODUCT" \
 && install -s "$(swift build -c release --show-bin-path)/$PRODUCT" /worker

FROM ${CHARD_IMAGE}
COPY --from=build /worker /usr/lib/chard/worker
# The stack's job `tables` applies these files to every shard.
COPY migrations /chard/migrations
ENV CHARD_SHARDS_MIGRATIONS=/chard/migrations
ENTRYPOINT ["/usr/lib/chard/worker"]
CMD ["worker"]
