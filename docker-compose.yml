# Three nodes behind nginx on http://127.0.0.1:8080.
#
#   (umask 077; echo "KV_SECRET=$(openssl rand -hex 32)" > .env)     once: every later command needs the same secret
#   docker compose up --build
#
# Set other node options (docs/options.md) and OTEL_* variables in .env too: see docs/operate/install.md.
# nginx.conf and the files in deploy/ are copied into images. After you edit one, rebuild its service:
#
#   docker compose up --build --detach --no-deps nginx

name: quorate

include:
  - deploy/compose/monitoring.yml # Grafana on http://127.0.0.1:3000, Prometheus and Alertmanager
  - deploy/compose/logs.yml # --profile logs: Elasticsearch and Kibana
  - deploy/compose/tracing.yml # --profile tracing: Jaeger
  - deploy/compose/load.yml # --profile load: k6

# The profile `logs` ships the lines that carry this tag.
x-shipped-logging: &shipped-logging
  driver: json-file
  options:
    tag: "quorate {{.Name}}"

x-node: &node
  extends: { file: deploy/compose/node-options.yml, service: node-options }
  env_file:
    - path: /dev/null # adds no variables: this entry exists for the check below
      # The ids, ports and volumes below fix four options. Compose 2 has no "must be unset", so setting one
      # makes this boolean invalid, and Compose prints it.
      required: "false\
        ${KV_ID:+; unset KV_ID, which only docker-compose.yml may set}\
        ${KV_LISTEN:+; unset KV_LISTEN, which only docker-compose.yml may set}\
        ${KV_PEER_LISTEN:+; unset KV_PEER_LISTEN, which only docker-compose.yml may set}\
        ${KV_DATA:+; unset KV_DATA, which only docker-compose.yml may set}"
  logging: *shipped-logging
  image: quorate:0.13.0
  pull_policy: never # kv1 builds it, and no registry has it
  command: ["serve"]
  expose:
    - "7080"
    - "7180"
  # /readyz and not /livez, because a node that is not ready yet should not count as started.
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - 'fetch("http://127.0.0.1:7080/readyz").then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))'
    interval: 5s
    timeout: 3s
    retries: 3
    start_period: 30s
  stop_grace_period: 20s # above drainTimeoutMs (10 s), or the drain is interrupted
  mem_limit: 1g
  cpu_period: 100000
  cpu_quota: 200000 # two CPUs; Docker refuses `cpus: 2` on a host that has one
  networks:
    - kv

x-node-environment: &node-environment
  KV_LISTEN: 0.0.0.0:7080
  KV_PEER_LISTEN: 0.0.0.0:7180
  KV_PEERS: ${KV_PEERS:-n1@zoneA=kv1:7180,n2@zoneB=kv2:7180,n3@zoneC=kv3:7180}
  KV_DATA: /data
  KV_ALLOW_ANONYMOUS: ${KV_ALLOW_ANONYMOUS:-initially} # only this machine reaches the port of nginx
  KV_CLUSTER_ID: ${KV_CLUSTER_ID:-quorate}
  KV_SECRET: ${KV_SECRET:?set it to a long random text, the same for all nodes}

services:
  kv1:
    <<: *node
    build: . # builds the image for all three nodes
    environment:
      <<: *node-environment
      KV_ID: n1
    volumes:
      - kv1:/data

  kv2:
    <<: *node
    environment:
      <<: *node-environment
      KV_ID: n2
    volumes:
      - kv2:/data

  kv3:
    <<: *node
    environment:
      <<: *node-environment
      KV_ID: n3
    volumes:
      - kv3:/data

  nginx:
    extends: { file: deploy/compose/base.yml, service: hardened }
    logging: *shipped-logging
    build:
      context: .
      dockerfile: deploy/compose/Dockerfile
      args:
        IMAGE: nginx:1.30.6-alpine # nginx.conf needs 1.27.3 or later
        SOURCE: nginx.conf # for other nodes, generate it with `kv proxy-config nginx`
        TARGET: /etc/nginx/
        OWNER: "101:101"
    user: "101:101" # nginx in this image
    entrypoint:
      ["nginx", "-p", "/tmp/", "-c", "/etc/nginx/nginx.conf", "-e", "stderr", "-g", "daemon off;"]
    tmpfs:
      - /tmp:size=192m # values above client_body_buffer_size are buffered here
    stop_signal: SIGQUIT # finishes requests in flight; SIGTERM would abort them
    stop_grace_period: 35s # above the longest read timeout
    ports:
      - "127.0.0.1:8080:8080" # set KV_USERS before you expose it further: without it there is no authentication
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8080/healthz"]
      interval: 5s
      timeout: 3s
      retries: 3
    mem_limit: 512m
    cpus: 1
    depends_on: # started, not healthy: two nodes are a quorum
      - kv1
      - kv2
      - kv3
    networks:
      - kv

volumes:
  kv1:
  kv2:
  kv3:

networks:
  kv:
