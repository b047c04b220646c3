# Tribunal with all that it needs for a Compose file. Build it in a folder that has the wheel, as ci/release leaves it:
#   docker build --tag tribunal target/dist
# docs/reference/platforms.md has the command that runs it.

# Debian 13 is the first with version 2 of Compose.
ARG BASE=debian:trixie-slim
FROM $BASE

RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        ca-certificates curl python3 python3-pip python3-pytest \
        docker-buildx docker-cli docker-compose mount runc tini uidmap \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt

# Images that build on this one can add the libraries of their tests with pip.
ENV PIP_BREAK_SYSTEM_PACKAGES=1 PIP_ROOT_USER_ACTION=ignore

# pip chooses the wheel for this architecture. Without an index, it cannot take another package of the same name.
COPY tribunal-*.whl /tmp/wheels/
RUN pip install --no-cache-dir --no-index --find-links /tmp/wheels tribunal && rm -r /tmp/wheels

# The image's own file system cannot hold the disks of containers, so temporary runs go to a volume.
RUN install --directory --mode 1777 /var/tmp/tribunal
VOLUME /var/tmp/tribunal
ENV TMPDIR=/var/tmp/tribunal
WORKDIR /project

# A download has lost its permission to execute, so bash is named.
COPY docker-entrypoint.sh /usr/local/bin/
ENTRYPOINT ["tini", "-g", "--", "bash", "/usr/local/bin/docker-entrypoint.sh"]
CMD ["--help"]
