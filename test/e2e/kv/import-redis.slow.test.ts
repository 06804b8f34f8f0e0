// `kv import redis://…` against real servers of Redis and Valkey.
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { join } from "node:path";
import { Cluster, type Redis } from "ioredis";
import { describe, expect, onTestFinished, test } from "vitest";
import { KvClient } from "../../../src/client/client.ts";
import { needsConda } from "../../support/conda-tools.ts";
import { FakeNode, WRITTEN } from "../../support/fakes/fake-node.ts";
import { importTarget, storedTexts } from "../../support/fakes/fake-rows.ts";
import { startCluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { Subprocess, waitFor } from "../../support/processes/real-kv.ts";
import { startRedis, startRedisCluster } from "../../support/processes/redis.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** Many pages of a scan. `IMPORT_REDIS_KEYS=100000` tries a larger server. */
const KEYS = Number(process.env["IMPORT_REDIS_KEYS"] ?? 5_000);
const PAGE = 250;
/** The expiries are computed from the remaining TTLs, and a node reports its time in whole seconds. */
const EARLY_MS_MAX = 1_000;
const LATE_MS_MAX = 60_000;
const START_MS = Date.now();

/** Names and values have any bytes. Two of three keys expire, each at another minute. */
function sample(n: number) {
  const noise = hash("sha256", `${n}`, "buffer");
  return {
    key: Buffer.concat([
      Buffer.from([0xff, 0]),
      noise.subarray(0, n % 20),
      Buffer.from(`\r\n${n}`),
    ]),
    value: n % 10_000 === 1 ? Buffer.alloc(2 ** 20, noise) : noise.subarray(0, n % 33),
    expiresAtMs: n % 3 === 0 ? undefined : START_MS + 3_600_000 + n * 2 * LATE_MS_MAX,
  };
}

function* pagesOf(count: number): Generator<readonly ReturnType<typeof sample>[]> {
  for (let from = 0; from < count; from += PAGE)
    yield Array.from({ length: PAGE }, (_, n) => sample(from + n));
}

async function expectWholeImport(
  source: Redis | Cluster,
  url: string,
  count: number,
): Promise<void> {
  for (const page of pagesOf(count)) {
    await Promise.all(
      page.map(({ key, value, expiresAtMs }) =>
        expiresAtMs === undefined
          ? source.set(key, value)
          : source.set(key, value, "PXAT", expiresAtMs),
      ),
    );
  }
  await using cluster = await startCluster({ nodes: 1 });
  const ended = await new Subprocess(["import", url, "-e", cluster.urls.join(), "-o", "json"])
    .ended;
  expect(ended).toMatchObject({ exitCode: 0 });
  expect(JSON.parse(ended.stdout.toString())).toMatchObject({ imported: count, complete: true });
  await using client = new KvClient({ endpoints: cluster.urls });
  for (const page of pagesOf(count)) {
    const results = await client.batch(
      page.map(({ key }) => ({ op: "get", key })),
      { timeoutMs: 30_000 },
    );
    const wrong = page.filter(({ value, expiresAtMs }, at) => {
      const read = results[at];
      if (read?.kind !== "value" || !value.equals(read.value)) return true;
      if (expiresAtMs === undefined) return read.expiresAt !== undefined;
      const lateMs = Date.parse(read.expiresAt ?? "") - expiresAtMs;
      return !(lateMs >= -EARLY_MS_MAX && lateMs <= LATE_MS_MAX);
    });
    expect(wrong).toEqual([]);
  }
}

interface ImportOptions {
  readonly env?: Readonly<Record<string, string>>;
  /** Runs once, when the first row arrives. */
  readonly meanwhile?: () => Promise<unknown>;
}

async function importFrom(line: string, { env = {}, meanwhile }: ImportOptions = {}) {
  let interlude: Promise<unknown> | undefined;
  await using node = await FakeNode.open(
    importTarget(async () => {
      await (interlude ??= meanwhile?.());
      return WRITTEN;
    }),
  );
  const { exitCode, stderr } = await kv(["import", ...line.split(" "), "-e", node.url], { env });
  return { exitCode, stderr, stored: Object.fromEntries(storedTexts(node)) };
}

async function expectRefusal(line: string, exitCode: number, message: string): Promise<void> {
  expect(await importFrom(line)).toEqual({
    exitCode,
    stderr: expect.stringContaining(message),
    stored: {},
  });
}

// Valkey also installs a redis-server, so Redis must come later, to be first on PATH.
describe.skipIf(!needsConda("valkey-server", "redis-server"))(
  "kv import",
  { timeout: 600_000 },
  () => {
    describe.each(["redis-server", "valkey-server"])("from %s", (program) => {
      test(`copies ${KEYS} keys with binary names, binary values and TTLs`, async () => {
        const { redis, url } = await startRedis(program);
        expect((await redis.info("server")).includes("valkey")).toBe(program === "valkey-server");
        await expectWholeImport(redis, url, KEYS);
      });

      test("copies the keys of every primary of a cluster", async () => {
        const [{ url } = { url: "" }] = await startRedisCluster(program, 3);
        const source = new Cluster([url]);
        onTestFinished(() => source.disconnect());
        await expectWholeImport(source, url, KEYS / 10);
      });

      test("stores nothing if a key cannot be stored, unless its kind is skipped", async () => {
        const { redis, url } = await startRedis(program);
        await redis
          .pipeline()
          .set("a", "1")
          .hset("cart", "n", 1)
          .set("k".repeat(1_025), "")
          .set("big", Buffer.alloc(2 ** 20 + 1))
          .exec();
        await expectRefusal(url, 2, "key 'cart': it is not a string");
        await expectRefusal(`${url} --skip other-types`, 2, "--skip oversized");
        expect(await importFrom(`${url} --skip other-types --skip oversized`)).toEqual({
          exitCode: 0,
          stderr: expect.stringContaining("skipped as oversized: 2"),
          stored: { a: "1" },
        });
      });

      test("needs the number of the database if several have keys, and never reads another", async () => {
        const { redis, url } = await startRedis(program);
        await redis.pipeline().set("a", "0").select(3).set("a", "3").exec();
        await expectRefusal(url, 2, "other databases than 0: 3");
        await expectRefusal(`${url}/99`, 5, "out of range");
        expect((await importFrom(`${url}/0`)).stored).toEqual({ a: "0" });
        expect((await importFrom(`${url}/3`)).stored).toEqual({ a: "3" });
      });

      test("refuses an empty database if others have keys, and warns of an empty server", async () => {
        const { redis, url } = await startRedis(program);
        expect.soft(await importFrom(`${url}/7`)).toMatchObject({
          exitCode: 0,
          stderr: expect.stringContaining("has no keys, so there is nothing to import"),
        });
        await redis.pipeline().select(3).set("a", "3").exec();
        await expectRefusal(`${url}/0`, 2, "no keys in database 0, only in: 3");
        await redis.pipeline().select(0).set("a", "0").exec();
        await expectRefusal(`${url}/7`, 2, "no keys in database 7, only in: 0, 3");
      });

      test("works for a user with the advised rights, and prints no password", async () => {
        const { redis, url } = await startRedis(program, ["--cluster-enabled", "yes"]);
        await redis.call("CLUSTER", "ADDSLOTSRANGE", 0, 16_383);
        await waitFor("the slots to be served", () => redis.set("a", "1").catch(() => undefined));
        await redis.call("CONFIG", "SET", "requirepass", "other");
        const refused = await importFrom(url);
        const rights = refused.stderr.match(/(?<= )[~+][\w@*|-]+/g) ?? [];
        expect(refused.exitCode).toBe(7);
        await redis.call("ACL", "SETUSER", "ada", "on", ">s3c/ret", ...rights);
        expect(await redis.call("ACL", "DRYRUN", "ada", "PING")).toBe("OK");
        const as = (credentials: string): string => url.replace("//", `//${credentials}@`);
        const results = [
          await importFrom(as("ada"), { env: { REDISCLI_AUTH: "s3c/ret" } }),
          await importFrom(as("ada:s3c%2Fret")),
          await importFrom(as("ada:s3c/ret")),
          await importFrom(as("ada:s3cret")),
        ];
        expect(results.map(({ exitCode }) => exitCode)).toEqual([0, 0, 2, 7]);
        expect(JSON.stringify(results)).not.toContain("s3c");
      });

      test("leaves the eviction order as it is, and says if it may not", async () => {
        const { redis, url } = await startRedis(program, ["--maxmemory-policy", "allkeys-lru"]);
        await redis.set("cold", "1");
        await redis.restore(
          "cold",
          0,
          await redis.dumpBuffer("cold"),
          "REPLACE",
          "IDLETIME",
          9_000,
        );
        expect(await importFrom(url)).toMatchObject({ exitCode: 0, stored: { cold: "1" } });
        expect(await redis.object("IDLETIME", "cold")).toBeGreaterThan(8_000);
        await redis.call("ACL", "SETUSER", "default", "-client");
        expect(await importFrom(url)).toEqual({
          exitCode: 0,
          stderr: expect.stringContaining("refuses CLIENT NO-TOUCH"),
          stored: { cold: "1" },
        });
      });

      test("refuses a cluster that moves a slot, before or during the import", async () => {
        const [from, to] = await startRedisCluster(program, 2);
        if (from === undefined || to === undefined) throw new Error("no cluster");
        // Both keys belong to the first primary, and not to its slot 0.
        await from.redis.pipeline().set("b", "1").set("c", "2").set("f", "3").exec();
        const id = await to.redis.cluster("MYID");
        await from.redis.call("CLUSTER", "SETSLOT", 0, "MIGRATING", id);
        await expectRefusal(to.url, 5, "is moving slots");
        await from.redis.call("CLUSTER", "SETSLOT", 0, "STABLE");
        const meanwhile = async (): Promise<void> => {
          for (const { redis } of [to, from]) await redis.call("CLUSTER", "SETSLOT", 0, "NODE", id);
        };
        const { exitCode, stderr } = await importFrom(`${to.url} --concurrency 1`, { meanwhile });
        expect([exitCode, stderr]).toEqual([5, expect.stringContaining("has moved slots")]);
      });
    });

    test("refuses a cluster without one of its primaries", async () => {
      const [first, second] = await startRedisCluster("redis-server", 2);
      void second?.redis.call("SHUTDOWN", "NOSAVE").catch(() => undefined);
      await waitFor(
        "the primary to end",
        async () => second?.redis.status !== "ready" || undefined,
      );
      await expectRefusal(first?.url ?? "", 8, `127.0.0.1:${second?.port}`);
    });

    test("never reads another cluster that has an announced address", async () => {
      const [[first, second], [other]] = await Promise.all([
        startRedisCluster("redis-server", 2),
        startRedisCluster("redis-server", 1),
      ]);
      if (!first || !second || !other) throw new Error("no cluster");
      await Promise.all([second.redis.set("a", "named"), other.redis.set("a", "other")]);
      await second.redis.call("CONFIG", "SET", "cluster-announce-port", other.port);
      await waitFor("the address to spread", async () => {
        const slots = await first.redis.cluster("SLOTS");
        return slots.some(([, , node]) => node?.[1] === other.port) || undefined;
      });
      await expectRefusal(first.url, 2, "leads to another node");
      expect(await importFrom(second.url)).toMatchObject({ exitCode: 0, stored: { a: "named" } });
    });

    test("reads a cluster over TLS that announces IP addresses and requires a client certificate", async () => {
      const [cert = "", key = ""] = ["cert", "key"].map((name) => join(temporaryFolder(), name));
      const request = `req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout ${key} -out ${cert}`;
      execFileSync("openssl", request.split(" "), { stdio: "ignore" });
      const nodes = await startRedisCluster("redis-server", 2);
      const ports = await freePorts(nodes.length);
      for (const [at, { redis }] of nodes.entries()) {
        const files = ["tls-cert-file", cert, "tls-key-file", key, "tls-ca-cert-file", cert];
        await redis.call("CONFIG", "SET", ...files, "tls-port", ports[at] ?? 0);
      }
      await nodes[1]?.redis.set("a", "1");
      await waitFor("the TLS ports to spread", async () => {
        const shards = JSON.stringify(await nodes[0]?.redis.call("CLUSTER", "SHARDS"));
        return shards.includes(`${ports[1]}`) || undefined;
      });
      const node = await FakeNode.closedUrl();
      const preview = (host: string, ...flags: readonly string[]) =>
        new Subprocess(
          ["import", `rediss://${host}:${ports[0]}`, "--dry-run", "-e", node, ...flags],
          {
            env: { NODE_EXTRA_CA_CERTS: cert },
          },
        ).ended;
      const identity = ["--redis-cert", cert, "--redis-key", key];
      expect((await preview("localhost", ...identity)).stdout.toString()).toContain(
        "would import 1",
      );
      expect((await preview("localhost")).stderr).toContain("give --redis-cert");
      expect((await preview("127.0.0.1", ...identity)).stderr).toContain("does not match");
    });

    test("refuses a replica that has lost its primary, and the options of files", async () => {
      const { port } = new URL(await FakeNode.closedUrl());
      const { url } = await startRedis("redis-server", ["--replicaof", "127.0.0.1", port]);
      await expectRefusal(url, 5, "has lost its primary");
      await expectRefusal(`${url} --key-column id`, 2, "--key-column applies to a file");
    });

    test("does not exit with 0 if its connection breaks during the scan", async () => {
      const { redis, url } = await startRedis("redis-server");
      await redis.mset(Object.fromEntries(Array.from({ length: 1_200 }, (_, n) => [n, n])));
      const meanwhile = () => redis.call("CLIENT", "KILL", "TYPE", "normal");
      const { exitCode, stderr } = await importFrom(`${url} --concurrency 64`, { meanwhile });
      expect([exitCode, stderr]).toEqual([8, expect.stringContaining("stopped before the end")]);
    });
  },
);
