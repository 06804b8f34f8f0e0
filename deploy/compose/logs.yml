# The profile `logs` of docker-compose.yml: Kibana on http://127.0.0.1:5601 (docs/operate/logs.md).

services:
  # docker compose --profile logs up --build --detach log-shipper
  elasticsearch:
    extends: { file: base.yml, service: hardened } # it loads native libraries from /tmp, which a tmpfs forbids
    profiles: ["logs"]
    # Version 9 opens a volume only after the last 8.x has.
    image: docker.elastic.co/elasticsearch/elasticsearch:8.19.23
    read_only: false # it writes a keystore beside its configuration
    environment:
      # From Linux 6.12 on, a JDK before 25 may miss the container's limit, and size the heap for the host (JDK-8347811).
      ES_JAVA_OPTS: -Xms1g -Xmx1g
      discovery.type: single-node
      xpack.security.enabled: "false" # only the network `logs` reaches it
      xpack.ml.enabled: "false"
      ingest.geoip.downloader.enabled: "false"
    volumes:
      - elasticsearch:/usr/share/elasticsearch/data
    healthcheck:
      test: ["CMD", "curl", "-fs", "http://127.0.0.1:9200/_cluster/health?wait_for_status=yellow"]
      interval: 10s
      timeout: 5s
      retries: 3
      start_period: 180s
    stop_grace_period: 30s
    mem_limit: 2g # twice the heap
    cpu_period: 100000
    cpu_quota: 200000 # two CPUs; Docker refuses `cpus: 2` on a host that has one
    networks:
      - logs

  kibana:
    extends: { file: base.yml, service: hardened-with-tmp }
    profiles: ["logs"]
    image: docker.elastic.co/kibana/kibana:8.19.23
    read_only: false # it writes its id and caches below its own directory
    environment:
      ELASTICSEARCH_HOSTS: http://elasticsearch:9200
      TELEMETRY_OPTIN: "false"
    ports:
      - "127.0.0.1:5601:5601" # it has no authentication
    healthcheck:
      test: ["CMD", "curl", "-fs", "-o", "/dev/null", "http://127.0.0.1:5601/api/status"]
      interval: 10s
      timeout: 5s
      retries: 3
      start_period: 180s
    mem_limit: 2g
    cpus: 1
    depends_on:
      elasticsearch:
        condition: service_healthy
    networks:
      - logs

  log-setup:
    extends: { file: base.yml, service: hardened-with-tmp }
    profiles: ["logs"]
    restart: "no"
    build:
      context: ../logs
      dockerfile: ../compose/Dockerfile
      args:
        IMAGE: curlimages/curl:8.23.0
        TARGET: /etc/quorate-logs/
        OWNER: "65534:65534"
    pull_policy: build # each run uses the current files
    user: "65534:65534"
    entrypoint: ["sh", "/etc/quorate-logs/setup.sh"]
    environment:
      ELASTICSEARCH_URL: http://elasticsearch:9200
      KIBANA_URL: http://kibana:5601
    mem_limit: 64m
    depends_on:
      kibana:
        condition: service_healthy
    networks:
      - logs

  # Reads Docker's log files, so no node or proxy ever waits for it. It runs as root, who owns those files.
  log-shipper:
    extends: { file: base.yml, service: hardened-with-tmp }
    profiles: ["logs"]
    build: ../logs
    image: quorate-log-shipper:0.13.0
    pull_policy: never
    command: ["rsyslogd", "-n", "-iNONE", "-f", "/etc/quorate-logs/rsyslog.conf"]
    environment:
      CONTAINER_LOGS: /containers/*/*-json.log
      SPOOL_DIRECTORY: /var/spool/rsyslog
      ELASTICSEARCH_URL: http://elasticsearch:9200
    volumes:
      - ${DOCKER_DATA_ROOT:-/var/lib/docker}/containers:/containers:ro
      - log-shipper:/var/spool/rsyslog
    stop_grace_period: 30s # time to save its queue
    mem_limit: 512m
    cpus: 1
    depends_on: # a line that arrived before the template would create an index without mappings or retention
      log-setup:
        condition: service_completed_successfully
    networks:
      - logs

volumes:
  elasticsearch:
  log-shipper:

networks:
  logs:
