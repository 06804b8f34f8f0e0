# The profile `load` of docker-compose.yml: k6 (bench/README.md).

services:
  # docker compose --profile load run --rm -e KV_RATE=500 k6 run /scripts/steady.ts
  k6:
    extends: { file: base.yml, service: hardened-with-tmp }
    profiles: ["load"]
    restart: "no"
    build:
      context: ../../bench/k6
      dockerfile: ../../deploy/compose/Dockerfile
      args:
        IMAGE: grafana/k6:1.2.3 # the version that test/e2e/install/k6.slow.test.ts runs
        TARGET: /scripts/
        OWNER: "12345:12345"
    pull_policy: build # each run uses the current files
    user: "12345:12345" # k6, in this image
    command: ["run", "/scripts/smoke.ts"]
    environment:
      KV_URL: http://nginx:8080
      # Variables and not flags, so that they also apply to another command.
      K6_NO_USAGE_REPORT: "true"
      K6_AUTO_EXTENSION_RESOLUTION: "false"
    mem_limit: 1g # ramp and spike start up to 1,000 virtual users
    cpus: 1
    depends_on: # requests to a cluster that is still starting would fail the thresholds
      nginx: { condition: service_healthy }
      kv1: { condition: service_healthy }
      kv2: { condition: service_healthy }
      kv3: { condition: service_healthy }
    networks:
      - kv
