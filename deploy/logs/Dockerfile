# The log shipper: Debian's rsyslog, the same packages that the tests run.
FROM debian:12.13-slim
RUN apt-get update \
  && apt-get install --yes --no-install-recommends rsyslog rsyslog-elasticsearch \
  && rm -rf /var/lib/apt/lists/*
COPY rsyslog.conf /etc/quorate-logs/
