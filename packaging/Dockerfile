# Container image for nodes and simulations:
#   docker build -f packaging/Dockerfile -t synod .
FROM rust:1.100-slim-trixie AS build
WORKDIR /synod
COPY . .
RUN cargo build --locked --profile dist --no-default-features --bin synod && cp target/dist/synod /usr/local/bin/

FROM debian:trixie-slim
# curl is for the health check.
RUN apt-get update && apt-get install -y --no-install-recommends curl && rm -rf /var/lib/apt/lists/*
COPY --from=build /usr/local/bin/synod /usr/local/bin/
# New volumes inherit the owner of these directories.
RUN install -d -o 10001 -g 10001 -m 700 /var/lib/synod /etc/synod
USER 10001:10001
WORKDIR /var/lib/synod
ENV SYNOD_DECIDED_FORMAT=auto
EXPOSE 7001
# Readiness check. Override it when using TLS or another port. Docker passes its proxy settings to containers.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
  CMD ["curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:7001/readyz"]
ENTRYPOINT ["synod"]
