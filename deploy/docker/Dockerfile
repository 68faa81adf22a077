# Builds hyperion-vault from source. Run in the repository root: docker build -f deploy/docker/Dockerfile -t hyperion-vault .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --locked --profile dist --package hyperion-vault \
 && install -D -m 0755 target/dist/hyperion-vault /out/hyperion-vault \
 && install -d -m 0700 /out/data

# Provides the C library and the CA certificates needed to reach AWS, but no shell.
FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /out/hyperion-vault /usr/local/bin/hyperion-vault
COPY --from=build --chown=65532:65532 /out/data /data
# The "nonroot" user. Kubernetes needs a numeric ID to enforce runAsNonRoot.
USER 65532:65532
ENV VAULT_DATA_DIR=/data
VOLUME /data
EXPOSE 8200 8300
ENTRYPOINT ["/usr/local/bin/hyperion-vault"]
CMD ["server"]
