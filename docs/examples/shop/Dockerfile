FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends curl python3 python3-psycopg2 python3-redis \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /srv
COPY src .
USER nobody
