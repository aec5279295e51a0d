# The image of Keva; see docs/containers.md. Build it in an unpacked release archive for Linux:
#
#   docker build --file deploy/Dockerfile --tag keva:0.5.0 .

FROM debian:12-slim
COPY keva /usr/local/bin/keva
# Fails for a binary of another platform, and for a launcher.
RUN keva --version
# A new volume of Docker takes the owner of this directory. Nothing else is written to.
RUN install -d -o 10001 -g 10001 -m 0700 /var/lib/keva
USER 10001:10001
WORKDIR /var/lib/keva
# Clients, nodes, and replicas that look for each other.
EXPOSE 3801 3811 3821
ENTRYPOINT ["keva"]
CMD ["--help"]
