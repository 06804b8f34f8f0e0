import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { VALUE_BYTES_MAX } from "../../../src/core/buckets/bucket.ts";
import { OPTIONS, OPTION_NAMES, variableOf, type Config } from "../../../src/core/config/config.ts";
import { parseConfig } from "../../../src/core/config/parse-config.ts";
import { VERSION } from "../../../src/core/releases/build.ts";
import { needs } from "../../support/needs.ts";
import { composeServices, type Build } from "../../support/processes/compose-services.ts";
import { kv as runKv } from "../../support/processes/shell.ts";
import { ALERT_NAMES, read, ROOT } from "./support.ts";

// Checks the deployment files against each other and against the code that they configure.
// test/e2e/install/compose.slow.test.ts checks what Compose itself can judge.

interface Service {
  readonly image?: string;
  readonly build?: Build;
  readonly user?: string;
  readonly cpus?: number;
  readonly command?: readonly string[];
  readonly entrypoint?: readonly string[];
  readonly environment?: Readonly<Record<string, string | null>>;
  readonly volumes: readonly string[];
  readonly profiles?: readonly string[];
  readonly ports?: readonly string[];
  readonly expose?: readonly string[];
  readonly depends_on?: readonly string[];
  readonly networks: unknown;
  readonly healthcheck: { readonly test: readonly string[] };
  readonly stop_grace_period: string;
  readonly read_only: boolean;
  readonly init: boolean;
  readonly mem_limit: string;
}

const SERVICES = composeServices() as Readonly<Record<string, Service>>;
const NGINX_CONF = read("nginx.conf");
const HAPROXY_CFG = read("deploy/haproxy/haproxy.cfg");
const DOCKERFILE = read("Dockerfile");

const NODES = Object.entries(SERVICES).filter(
  ([, service]) => service.image === `quorate:${VERSION}`,
);

function serviceNamed(name: string): Service {
  const service = SERVICES[name];
  if (service === undefined) throw new Error(`there is no service '${name}'`);
  return service;
}

/** Where a file or folder of this repository is in a service's image. */
function pathInImage(service: string, path: string): string {
  const { context = "", args } = serviceNamed(service).build ?? {};
  expect(existsSync(join(ROOT, path))).toBe(true);
  expect(relative(join(context, args?.SOURCE ?? ""), path)).not.toMatch(/^\.\./);
  return join(args?.TARGET ?? "", relative(context, path));
}

/** Parses a service's environment with the node's own configuration parser. */
function configOf(service: Service): Config {
  const own = Object.entries(service.environment ?? {}).filter(
    (entry): entry is [string, string] => entry[1] !== null,
  );
  const variables = own.map(([variable, text]) => {
    const name = OPTION_NAMES.find((candidate) => variableOf(candidate) === variable);
    if (name === undefined) throw new Error(`there is no option for ${variable}`);
    return [
      name,
      // Interpolates like Compose: the required secret gets a value, and other variables get their defaults.
      text.replace(/^\$\{KV_SECRET:\?.+\}$/, "a secret").replace(/^\$\{\w+:-(.+)\}$/, "$1"),
    ] as const;
  });
  return parseConfig({ flags: new Map(), variables: new Map(variables), file: new Map() });
}

/** Parses a duration such as `10s` or `2500ms`. */
function milliseconds(text: string): number {
  const match = /^(\d+)(ms|s)$/.exec(text);
  if (match === null) throw new Error(`'${text}' is not a duration`);
  return Number(match[1]) * (match[2] === "s" ? 1_000 : 1);
}

function allMatches(pattern: RegExp, text: string): readonly string[] {
  return [...text.matchAll(pattern)].map((match) => match[1] ?? "");
}

function onlyMatch(pattern: RegExp, text: string): string {
  const [only, ...others] = allMatches(new RegExp(pattern, "gm"), text);
  if (only === undefined || others.length > 0) throw new Error(`${pattern} should match once`);
  return only;
}

describe("docker-compose.yml", () => {
  test("has three nodes, each with a valid configuration of its own", () => {
    expect(NODES.map(([name]) => name)).toEqual(["kv1", "kv2", "kv3"]);
    const configs = NODES.map(([, service]) => configOf(service));
    expect(configs.map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
    for (const { peers, clusterId, secret } of configs) {
      expect({ peers, clusterId, secret }).toEqual({
        peers: configs[0]?.peers,
        clusterId: configs[0]?.clusterId,
        secret: configs[0]?.secret,
      });
    }
  });

  test("passes every node option and every documented OTEL_ variable through to the nodes", () => {
    // Skips the sentence that lists unsupported variables.
    const page = read("docs/operate/tracing.md").replace(/Nodes read no other variables[^.]+/, "");
    const tracing = allMatches(/\b(OTEL_\w+[A-Z])\b/g, page);
    const variables = [...OPTION_NAMES.map(variableOf), "KV_CONFIG", ...tracing];
    for (const [, { environment = {} }] of NODES) {
      const missing = variables.filter((name) => !(name in environment));
      expect(missing, "add them to deploy/compose/node-options.yml").toEqual([]);
    }
  });

  test("the peer list names every node's service, id and peer port, each in a zone of its own", () => {
    const expected = NODES.map(([host, service]) => {
      const { id, peerListen } = configOf(service);
      return { id, address: { host, port: peerListen.port } };
    });
    for (const [, service] of NODES) {
      const { peers, listen, peerListen } = configOf(service);
      expect(peers.map(({ id, address }) => ({ id, address }))).toEqual(expected);
      expect(new Set(peers.map(({ zone }) => zone)).size).toBe(NODES.length);
      expect(service.expose).toEqual([`${listen.port}`, `${peerListen.port}`]);
      expect([listen.host, peerListen.host]).toEqual(["0.0.0.0", "0.0.0.0"]);
    }
  });

  test("a node's data directory is on its volume", () => {
    for (const [name, service] of NODES) {
      expect(service.volumes).toEqual([`${name}:${configOf(service).data}`]);
    }
  });

  test("a node's health check requests /readyz without curl", () => {
    for (const [, service] of NODES) {
      const [kind, program, , script] = service.healthcheck.test;
      expect([kind, program]).toEqual(["CMD", "node"]);
      expect(script).toContain(`http://127.0.0.1:${configOf(service).listen.port}/readyz`);
    }
  });

  test("every service has a memory limit, an init process and, if its image allows it, a read-only root", () => {
    for (const [name, service] of Object.entries(SERVICES)) {
      expect(service).toMatchObject({
        init: true,
        read_only: name !== "elasticsearch" && name !== "kibana",
        mem_limit: expect.stringMatching(/^\d+[mg]$/),
        cap_drop: ["ALL"],
        ulimits: { nofile: expect.any(Number) },
      });
    }
  });

  test("Elasticsearch's heap is half of its memory limit, whatever its JDK detects", () => {
    const { environment, mem_limit: limit = "" } = SERVICES["elasticsearch"] ?? {};
    const heap = limit.replace(/^\d+/, (size) => String(Number(size) / 2));
    expect(environment?.["ES_JAVA_OPTS"]).toBe(`-Xms${heap} -Xmx${heap}`);
  });

  test("no service sets `cpus` above 1, which Docker refuses on a host with one CPU", () => {
    const refused = Object.entries(SERVICES).filter(([, { cpus = 0 }]) => cpus > 1);
    expect(
      refused.map(([name]) => name),
      "use cpu_quota",
    ).toEqual([]);
  });

  test("a service's user owns the files that are copied into its image, whatever their mode", () => {
    for (const { build, user } of Object.values(SERVICES)) {
      if (build?.args === undefined) continue;
      expect(join(build.context, build.dockerfile ?? "")).toBe("deploy/compose/Dockerfile");
      expect(build.args.OWNER).toBe(user);
    }
    expect(read("deploy/compose/Dockerfile")).toContain("COPY --chown=$OWNER ");
  });

  test("each stop grace period exceeds the service's drain time", () => {
    const readTimeouts = allMatches(/proxy_read_timeout (\w+);/g, NGINX_CONF).map(milliseconds);
    const grace = milliseconds(serviceNamed("nginx").stop_grace_period);
    const shutdown = milliseconds(onlyMatch(/^worker_shutdown_timeout (\w+);/, NGINX_CONF));
    expect(shutdown).toBeGreaterThan(Math.max(...readTimeouts));
    expect(grace).toBeGreaterThan(shutdown);
    for (const [, service] of NODES) {
      const { drainNoticeMs, drainTimeoutMs } = configOf(service);
      const drain = drainNoticeMs + drainTimeoutMs;
      expect(milliseconds(service.stop_grace_period)).toBeGreaterThan(drain);
    }
  });
});

describe("the monitoring services", () => {
  const MONITORING_PORTS = { prometheus: 9090, alertmanager: 9093, grafana: 3000 };

  test.each(Object.entries(MONITORING_PORTS))(
    "%s is published only on loopback and has a health check on its port",
    (name, port) => {
      const { ports, healthcheck } = serviceNamed(name);
      expect(ports).toEqual([`127.0.0.1:${port}:${port}`]);
      expect(healthcheck.test.slice(0, 2)).toEqual(["CMD", "wget"]);
      expect(healthcheck.test.at(-1)).toMatch(new RegExp(`^http://127\\.0\\.0\\.1:${port}/`));
    },
  );

  test("every image has an exact version", () => {
    for (const { image, build } of Object.values(SERVICES)) {
      expect(image ?? build?.args?.IMAGE).toMatch(/:v?\d+\.\d+\.\d+(-alpine)?$/);
    }
  });

  test("Prometheus finds its configuration and Alertmanager", () => {
    const config = pathInImage("prometheus", "deploy/prometheus/prometheus.yml");
    expect(serviceNamed("prometheus").command).toContain(`--config.file=${config}`);
    const { alerting } = parse(read("deploy/prometheus/prometheus.yml")) as {
      readonly alerting: unknown;
    };
    expect(alerting).toEqual({
      alertmanagers: [
        { static_configs: [{ targets: [`alertmanager:${MONITORING_PORTS.alertmanager}`] }] },
      ],
    });
  });

  test("Alertmanager finds its configuration, whose inhibitions name alerts that exist", () => {
    const config = pathInImage("alertmanager", "deploy/alertmanager/alertmanager.yml");
    expect(serviceNamed("alertmanager").command).toContain(`--config.file=${config}`);
    const named = read("deploy/alertmanager/alertmanager.yml").match(/Kv\w+/g) ?? [];
    expect(named.length).toBeGreaterThan(0);
    for (const name of named) expect(ALERT_NAMES).toContain(name);
  });

  test.skipIf(!needs("amtool"))("amtool accepts Alertmanager's configuration", () => {
    const file = join(ROOT, "deploy/alertmanager/alertmanager.yml");
    expect(spawnSync("amtool", ["check-config", file]).status).toBe(0);
  });

  test("Grafana is provisioned with the Prometheus data source and the dashboard", () => {
    expect(pathInImage("grafana", "deploy/grafana/provisioning")).toBe("/etc/grafana/provisioning");
    const { datasources } = parse(
      read("deploy/grafana/provisioning/datasources/prometheus.yml"),
    ) as { readonly datasources: readonly { readonly url: string }[] };
    expect(datasources.map(({ url }) => url)).toEqual([
      `http://prometheus:${MONITORING_PORTS.prometheus}`,
    ]);
    const { providers } = parse(read("deploy/grafana/provisioning/dashboards/quorate.yml")) as {
      readonly providers: readonly { readonly options: { readonly path: string } }[];
    };
    const folder = pathInImage("grafana", "deploy/grafana/dashboards");
    expect(providers.map(({ options }) => options.path)).toEqual([folder]);
    expect(serviceNamed("grafana").environment).toMatchObject({
      GF_PLUGINS_PREINSTALL_DISABLED: "true",
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: `${folder}/quorate.json`,
    });
    expect(existsSync(join(ROOT, "deploy/grafana/dashboards/quorate.json"))).toBe(true);
  });
});

describe("the k6 load generator", () => {
  test("starts only in the load profile, runs an existing script, and targets nginx", () => {
    const { profiles, command, environment } = serviceNamed("k6");
    expect(profiles).toEqual(["load"]);
    expect(command).toEqual(["run", pathInImage("k6", "bench/k6/smoke.ts")]);
    const port = onlyMatch(/^ +listen 0\.0\.0\.0:(\d+);/, NGINX_CONF);
    expect(environment?.["KV_URL"]).toBe(`http://nginx:${port}`);
  });
});

test.each([
  ["nginx", NGINX_CONF],
  ["haproxy", HAPROXY_CFG],
])(
  "the checked-in proxy configuration matches `kv proxy-config %s` for the Compose nodes",
  async (proxy, text) => {
    const endpoints = NODES.map(([host, service]) => `${host}:${configOf(service).listen.port}`);
    // Docker's DNS server, and an nginx that can follow it.
    const flags = [
      "--resolver",
      "127.0.0.11",
      "--listen",
      "0.0.0.0:8080",
      ...(proxy === "nginx" ? ["--nginx-version", "1.28"] : []),
    ];
    const { stdout } = await runKv(["proxy-config", proxy, "-e", endpoints.join(), ...flags]);
    expect(text, "run `npm run docs`").toBe(stdout.toString());
  },
);

describe("nginx.conf", () => {
  test("nginx follows the nodes through Docker's DNS, because their addresses are not fixed", () => {
    expect(NGINX_CONF).toMatch(/^ +resolver 127\.0\.0\.11\b/m);
    for (const server of allMatches(/ server (kv\d[^;]+);/g, NGINX_CONF))
      expect(server).toContain(" resolve");
    for (const [, { networks }] of NODES) expect(networks).toEqual(serviceNamed("nginx").networks);
    expect(serviceNamed("nginx").depends_on).toEqual(NODES.map(([name]) => name));
  });

  test("Compose publishes and health-checks the port that nginx listens on", () => {
    const port = onlyMatch(/^ +listen 0\.0\.0\.0:(\d+);/, NGINX_CONF);
    const nginx = serviceNamed("nginx");
    expect(nginx.ports).toEqual([`127.0.0.1:${port}:${port}`]);
    expect(nginx.healthcheck.test.at(-1)).toBe(`http://127.0.0.1:${port}/healthz`);
    expect(nginx.entrypoint).toContain(pathInImage("nginx", "nginx.conf"));
  });

  test("nginx's read timeouts exceed the nodes' request timeouts", () => {
    // The default is indented by 4 spaces, and the overrides for long requests by 12.
    const defaultMs = milliseconds(onlyMatch(/^ {4}proxy_read_timeout (\w+);/, NGINX_CONF));
    expect(defaultMs).toBeGreaterThan(OPTIONS.requestTimeoutMs.default ?? Infinity);
    const long = allMatches(/^ {12}proxy_read_timeout (\w+);/gm, NGINX_CONF).map(milliseconds);
    expect(Math.min(...long)).toBeGreaterThan(OPTIONS.requestTimeoutMaxMs.default ?? Infinity);
  });
});

describe("haproxy.cfg", () => {
  test("sets http-no-delay in both defaults sections, so that streamed events are not held back", () => {
    const sections = HAPROXY_CFG.split(/^(?=\w)/m).filter((text) => text.startsWith("defaults"));
    expect(sections.map((text) => /^ {4}option http-no-delay/m.test(text))).toEqual([true, true]);
  });

  test("checks the readiness of every Compose node, and routes reads and writes to all of them", () => {
    const backends = HAPROXY_CFG.split(/^(?=\w)/m).filter((text) => text.includes("\n    server "));
    expect(backends.map((text) => text.split(" ")[1])).toEqual([
      "read",
      "write",
      "any",
      "any_read",
      "stream",
      "tried",
    ]);
    for (const [name] of NODES) {
      for (const text of backends) expect(text).toContain(`\n    server ${name} `);
      // Once for writes, and once for streams.
      expect(HAPROXY_CFG.split(`unix@${name}.sock track read/${name}\n`)).toHaveLength(3);
    }
    expect(allMatches(/^ {4}option httpchk (.+)$/gm, HAPROXY_CFG)).toEqual(["GET /readyz"]);
  });

  // A write passes through HAProxy twice: an outer hop that picks a node, and an inner hop to that node.
  test("HAProxy's server and shutdown timeouts are long enough for a node's request to time out first", () => {
    const defaultMs = milliseconds(onlyMatch(/^ {4}setenv KV_READ_TIMEOUT (\w+)/, HAPROXY_CFG));
    expect(defaultMs).toBeGreaterThan(OPTIONS.requestTimeoutMs.default ?? Infinity);
    const long = allMatches(/set-timeout server (\w+)/g, HAPROXY_CFG).map(milliseconds);
    // The backends "read", "write", "any", "any_read" and "stream" each raise the timeout for long requests.
    expect(long).toHaveLength(5);
    expect(Math.min(...long)).toBeGreaterThan(OPTIONS.requestTimeoutMaxMs.default ?? Infinity);
    const inner = milliseconds(onlyMatch(/^ {4}timeout server (\w+) # "write"/, HAPROXY_CFG));
    expect(inner).toBeGreaterThan(Math.max(...long));
    const stopping = milliseconds(onlyMatch(/hard-stop-after (\w+)/, HAPROXY_CFG));
    expect(stopping).toBeGreaterThan(Math.max(...long));
  });

  test("HAProxy's idle timeout is longer than a node's, and its request body timeout is the same", () => {
    const idle = allMatches(/^ {4}timeout (?:client|http-keep-alive) (\w+)$/gm, HAPROXY_CFG);
    const nodeIdleMs = OPTIONS.clientIdleTimeoutMs.default ?? Infinity;
    // The first two apply to clients. The others belong to the inner hop.
    expect(Math.min(...idle.slice(0, 2).map(milliseconds))).toBeGreaterThan(nodeIdleMs);
    const body = milliseconds(onlyMatch(/wait-for-body time (\w+)$/, HAPROXY_CFG));
    expect(body).toBe(OPTIONS.clientRequestTimeoutMs.default);
  });

  test("tune.bufsize fits the largest value plus 64 KiB of headers", () => {
    const buffer = Number(onlyMatch(/tune\.bufsize (\d+)/, HAPROXY_CFG));
    const value = Number(onlyMatch(/acl large req\.body_size gt (\d+)/, HAPROXY_CFG));
    expect(value).toBe(VALUE_BYTES_MAX);
    expect(buffer - value).toBeGreaterThanOrEqual(64 * 1024);
  });
});

describe("Dockerfile", () => {
  const packageJson = JSON.parse(read("package.json")) as {
    readonly version: string;
    readonly engines: { readonly node: string };
    readonly scripts: Readonly<Record<string, string>>;
  };

  test("starts the built program with the same path and flags as the kv launcher", () => {
    const entrypoint = JSON.parse(onlyMatch(/^ENTRYPOINT (.*)$/, DOCKERFILE)) as string[];
    const launcher = read("kv");
    const flags = onlyMatch(/^ +exec node (.*) "\$main" "\$@"$/, launcher).split(" ");
    expect(entrypoint).toEqual(["node", ...flags, onlyMatch(/^main=\$root\/(.*)$/, launcher)]);
    // The image is built with some of the steps of `npm run build`.
    const steps = onlyMatch(/ then (node .*); fi$/, DOCKERFILE);
    expect(packageJson.scripts["build"]).toContain(` && ${steps} && `);
    const arenas = onlyMatch(/^export MALLOC_ARENA_MAX="\$\{MALLOC_ARENA_MAX:-(\d+)\}"$/, launcher);
    expect(onlyMatch(/^ENV .*MALLOC_ARENA_MAX=(\d+)$/, DOCKERFILE)).toBe(arenas);
    for (const [, { command, image }] of NODES) {
      expect(command).toEqual(["serve"]);
      expect(image).toBe(`quorate:${packageJson.version}`);
    }
  });

  test("puts kv on the PATH, so that runbook commands work inside a container", () => {
    const image = DOCKERFILE.slice(DOCKERFILE.lastIndexOf("FROM"));
    const folder = onlyMatch(/^WORKDIR (\S+)$/, image);
    expect(onlyMatch(/^COPY (.+) \.\/$/, image).split(" ")).toContain("/app/kv");
    expect(onlyMatch(/^RUN ln -s (\S+) \/usr\/local\/bin\/kv$/, image)).toBe(`${folder}/kv`);
  });

  test("its stages share one exact Node version, inside package.json's engines", () => {
    const [image = "", ...others] = new Set(allMatches(/^FROM (\S+)/gm, DOCKERFILE));
    expect(others).toEqual([]);
    const version = onlyMatch(/^node:(\d+\.\d+\.\d+)-bookworm-slim$/, image);
    const [, least = ""] = /^>=(\S+)$/.exec(packageJson.engines.node) ?? [];
    const byNumber = new Intl.Collator("en", { numeric: true });
    expect(byNumber.compare(version, least)).toBeGreaterThanOrEqual(0);
  });

  test("runs as a user who is not root", () => {
    expect(onlyMatch(/^USER (\w+)$/, DOCKERFILE)).toBe("node");
  });

  test(".dockerignore admits only files that exist, and keeps out data and secrets", () => {
    const [ignoreAll, ...admitted] = allMatches(/^([^#\n].*)$/gm, read(".dockerignore"));
    expect(ignoreAll).toBe("*");
    expect(admitted.filter((line) => !existsSync(join(ROOT, line.replace(/^!/, ""))))).toEqual([]);
    expect(admitted.filter((line) => /^!(\.env|data|node_modules)/.test(line))).toEqual([]);
  });
});
