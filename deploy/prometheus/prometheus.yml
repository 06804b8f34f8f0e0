# Prometheus for the three nodes of docker-compose.yml. Elsewhere, change the targets and the
# address of Alertmanager. test/unit/deploy/prometheus.ci.test.ts checks this file with promtool and
# against the other files here.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules/*.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["alertmanager:9093"]

scrape_configs:
  # Scrapes each node directly: behind a load balancer, each scrape would show one of them at random.
  - job_name: quorate
    static_configs:
      - targets: ["kv1:7080", "kv2:7080", "kv3:7080"]

  - job_name: prometheus
    static_configs:
      - targets: ["127.0.0.1:9090"]
