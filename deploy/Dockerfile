# Build from the root of a checkout:
#   docker build -f deploy/Dockerfile -t kvorum .
ARG NODE_VERSION=26
ARG NATS_VERSION=2.15.1

FROM nats:${NATS_VERSION}-scratch AS nats

# The package runs on every platform, so it is built once, on the builder's own platform. Its
# dependencies are plain JavaScript, and get the tested versions of the lock file.
FROM --platform=$BUILDPLATFORM node:${NODE_VERSION}-bookworm-slim AS build
WORKDIR /src
COPY . .
ARG KVORUM_BUILD_COMMIT
RUN --mount=type=cache,target=/root/.npm \
    npm ci \
    && npm pack \
    && mkdir /package \
    && tar -xzf kvorum-*.tgz -C /package --strip-components=1 \
    && cp package-lock.json /package \
    && npm ci --prefix /package --omit=dev --omit=optional --ignore-scripts \
    && rm /package/package-lock.json

FROM node:${NODE_VERSION}-bookworm-slim
LABEL org.opencontainers.image.title=Kvorum org.opencontainers.image.licenses=Apache-2.0
# The same image runs the NATS servers.
COPY --from=nats /nats-server /usr/local/bin/nats-server
WORKDIR /opt/kvorum
COPY --from=build /package .
RUN ln -s /opt/kvorum/dist/node/main.js /usr/local/bin/kvorum \
    && install -d -o 1000 -g 1000 /var/lib/kvorum \
    && kvorum --version

# The data is in a subdirectory, because the root of a volume may belong to another user.
ENV KVORUM_DATA=/var/lib/kvorum/data
# With an arena for each thread, glibc keeps enough freed memory to exceed a small container's limit.
ENV MALLOC_ARENA_MAX=2
USER 1000:1000
WORKDIR /var/lib/kvorum
EXPOSE 7401
ENTRYPOINT ["kvorum"]
CMD ["--help"]
