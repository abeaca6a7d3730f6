# An image from the released files for Linux, among which this file is named Dockerfile: docker build -t gyre .
FROM debian:bookworm-slim
# For the other executable: --build-arg RUNTIME=bun
ARG RUNTIME=node
ENV GYRE_DATA=/data \
    GYRE_LOG_FORMAT=json
COPY gyre-*-${RUNTIME}-linux-* /usr/local/bin/gyre
COPY LICENSES.txt sbom.cdx.json /usr/share/doc/gyre/
# A download drops the executable's mode. A named volume inherits the owner of its mount point.
RUN chmod 0755 /usr/local/bin/gyre && install --directory --owner=1000 --group=1000 --mode=0700 /data
USER 1000:1000
VOLUME /data
# 7070 for clients, 7071 for the other nodes.
EXPOSE 7070 7071
ENTRYPOINT ["gyre"]
CMD ["serve"]
