# Included by docker-compose.yml, and started by default: Grafana on http://127.0.0.1:3000,
# Prometheus on http://127.0.0.1:9090 and Alertmanager on http://127.0.0.1:9093.

services:
  prometheus:
    extends: { file: base.yml, service: hardened-with-tmp }
    build:
      context: ../prometheus
      dockerfile: ../compose/Dockerfile
      args:
        IMAGE: prom/prometheus:v3.13.4 # a release with long-term support
        TARGET: /etc/prometheus/
        OWNER: "65534:65534"
    user: "65534:65534" # nobody, in this image
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=15d
      - --storage.tsdb.retention.size=8GB
    stop_grace_period: 30s # time to flush its memory to disk
    volumes:
      - prometheus:/prometheus
    ports:
      - "127.0.0.1:9090:9090" # it has no authentication, and neither has Alertmanager
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9090/-/ready"]
      interval: 10s
      timeout: 3s
      retries: 3
      start_period: 60s # it first reads its write-ahead log
    mem_limit: 1g
    cpus: 1
    networks:
      - kv

  alertmanager:
    extends: { file: base.yml, service: hardened-with-tmp }
    build:
      context: ../alertmanager
      dockerfile: ../compose/Dockerfile
      args:
        IMAGE: prom/alertmanager:v0.34.1
        TARGET: /etc/alertmanager/
        OWNER: "65534:65534"
    user: "65534:65534"
    command:
      - --config.file=/etc/alertmanager/alertmanager.yml
      - --storage.path=/alertmanager
      - --cluster.listen-address= # there is only one, which needs no cluster
    volumes:
      - alertmanager:/alertmanager
    ports:
      - "127.0.0.1:9093:9093"
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9093/-/ready"]
      interval: 10s
      timeout: 3s
      retries: 3
    mem_limit: 128m
    cpus: 0.5
    networks:
      - kv

  grafana:
    extends: { file: base.yml, service: hardened-with-tmp }
    build:
      context: ../grafana
      dockerfile: ../compose/Dockerfile
      args:
        IMAGE: grafana/grafana:12.4.13
        TARGET: /etc/grafana/
        OWNER: "472:0"
    user: "472:0"
    environment:
      # Anonymous users get read-only access. To change a dashboard, edit its file and rebuild.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true" # or Grafana downloads plugins at its start
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quorate.json
    volumes:
      - grafana:/var/lib/grafana
    ports:
      - "127.0.0.1:3000:3000"
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:3000/api/health"]
      interval: 10s
      timeout: 3s
      retries: 3
      start_period: 60s # it first creates its database
    mem_limit: 512m
    cpus: 1
    networks:
      - kv

volumes:
  prometheus:
  alertmanager:
  grafana:
