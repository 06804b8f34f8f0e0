# The profile `tracing` of docker-compose.yml: Jaeger on http://127.0.0.1:16686.

services:
  # echo OTEL_EXPORTER_OTLP_ENDPOINT=http://jaeger:4318 >> .env
  # docker compose --profile tracing up --detach jaeger     then restart the nodes one at a time
  jaeger:
    extends: { file: base.yml, service: hardened-with-tmp }
    profiles: ["tracing"]
    image: jaegertracing/jaeger:2.21.0
    command:
      # Changes one key of its built-in configuration, which keeps traces in memory only.
      - --set=extensions.jaeger_storage.backends.some_storage.memory.max_traces=20000
    ports:
      - "127.0.0.1:16686:16686" # it has no authentication
    mem_limit: 1g
    cpus: 1
    networks:
      - kv
