import { KEY_BYTES_MAX } from "../../../core/ids.ts";
import { keyName } from "../../output/json-bytes.ts";
import type { Terminal } from "../../output/output.ts";
import type { NodeClock } from "../node-clock.ts";
import type { Entry } from "../reading/entry.ts";
import { givenFileOption } from "../reading/reading-options.ts";
import type { Choice } from "../reading/reading.ts";
import { malformed, type Fields } from "../row.ts";
import { oversizedValue, Unstorable } from "../unstorable.ts";
import type { Input } from "./input.ts";
import {
  loadRedisCertificate,
  rejectRedisCertificate,
  type RedisCertificateFlags,
} from "./redis-certificate.ts";
import { openRedisServers, type RedisServer } from "./redis-servers.ts";
import { parseRedisUrl } from "./redis-url.ts";

/** Few enough that Redis's other clients hardly wait. */
const SCAN_COUNT = 500;
/** Limit on the values of one round trip. */
const FETCHED_BYTES_MAX = 8 * 1024 * 1024;
const SHOWN_KEY_BYTES_MAX = 100;
const NO_BYTES = Buffer.alloc(0);
/** What PTTL returns for a key without an expiry, and for one that does not exist. */
const [NO_TTL, NO_KEY] = [-1, -2];
/** The last millisecond of the year 9999, after which ISO 8601 has another form. */
const TIME_MS_MAX = 253_402_300_799_999;

type Command = readonly [name: string, key: Buffer];

/** The strings of a running Redis or Valkey, with their bytes and expiries. It only reads. */
export async function openRedisInput(
  text: string,
  flags: Choice & RedisCertificateFlags,
  { output, shell }: Terminal,
): Promise<Input> {
  const unfit = givenFileOption(flags);
  if (unfit !== undefined) throw malformed(`${unfit} applies to a file, not to a Redis`);
  const url = parseRedisUrl(text, shell.env["REDISCLI_AUTH"] ?? "");
  if (!url.isTls) rejectRedisCertificate(flags);
  const access = { secureContext: await loadRedisCertificate(flags), signal: shell.signal };
  using servers = await openRedisServers(url, access);
  await output.note(`reading from ${servers.all.map(({ name }) => name).join(", ")}`);
  if (servers.isEmpty)
    await output.warn("the Redis has no keys, so there is nothing to import; check its address");
  if (servers.disturbsEviction) {
    await output.warn(
      "the Redis refuses CLIENT NO-TOUCH, so it will count every key as just used when it evicts; that command needs Redis 7.2 and the right +client|no-touch",
    );
  }
  return {
    kind: "server",
    mayBeExport: false,
    bytes: "rows only",
    async *entries(options) {
      using current = await openRedisServers(url, access);
      for (const server of current.all) yield* scan(server, options);
      await current.checkUnchanged();
    },
    [Symbol.asyncDispose]: async () => undefined,
  };
}

/** SCAN returns every key that exists from its start to its end, and rarely one twice. */
async function* scan(
  server: RedisServer,
  { isCheck, clock }: { readonly isCheck: boolean; readonly clock: NodeClock },
): AsyncGenerator<Entry> {
  let cursor = "0";
  do {
    const [next, keys] = await server.run((redis) => redis.scanBuffer(cursor, "COUNT", SCAN_COUNT));
    cursor = next.toString();
    const sizes = await send(
      server,
      keys.map((key) => ["strlen", key]),
    );
    let [group, groupBytes]: [Buffer[], number] = [[], 0];
    for (const [at, key] of keys.entries()) {
      const size = sizes[at];
      if (size === "moved") continue;
      const problem = problemOf(key, size);
      if (problem !== undefined) {
        yield refusal(key, problem);
        continue;
      }
      group.push(key);
      if (isCheck || (groupBytes += Number(size)) < FETCHED_BYTES_MAX) continue;
      yield* await entriesOf(server, group, { isCheck, clock });
      [group, groupBytes] = [[], 0];
    }
    yield* await entriesOf(server, group, { isCheck, clock });
  } while (cursor !== "0");
}

function problemOf({ length }: Buffer, size: unknown): Unstorable | undefined {
  if (size === "wrong-type") return otherType();
  if (length === 0 || length > KEY_BYTES_MAX)
    return new Unstorable(
      "oversized",
      `it has ${length} bytes, but 1 to ${KEY_BYTES_MAX} are allowed`,
    );
  return oversizedValue(Number(size));
}

function otherType(): Unstorable {
  return new Unstorable("other-types", "it is not a string, but a hash, list, set or other type");
}

async function entriesOf(
  server: RedisServer,
  keys: readonly Buffer[],
  { isCheck, clock }: { readonly isCheck: boolean; readonly clock: NodeClock },
): Promise<readonly Entry[]> {
  // The TTL comes second: if the key expires in between, it is left out instead of being stored for ever.
  const names = isCheck ? ["pttl"] : ["getBuffer", "pttl"];
  const responses = await send(
    server,
    keys.flatMap((key) => names.map((name): Command => [name, key])),
  );
  const nowMs = clock.estimate();
  return keys.flatMap((key, at) => {
    const [value, ttlMs] = isCheck
      ? [NO_BYTES, responses[at]]
      : responses.slice(2 * at, 2 * at + 2);
    if (value === "wrong-type") return refusal(key, otherType());
    if (!Buffer.isBuffer(value) || typeof ttlMs !== "number" || ttlMs === NO_KEY) return [];
    const fields = new Map<string, unknown>([
      ["key64", key.toString("base64")],
      ["value64", value.toString("base64")],
    ]);
    if (ttlMs === NO_TTL) fields.set("ttl", null);
    else fields.set("expiresAt", new Date(Math.min(nowMs + ttlMs, TIME_MS_MAX)).toISOString());
    return entryOf(key, () => fields);
  });
}

/**
 * Sends the commands in one round trip. A node of a cluster may keep stale keys of slots that it no longer owns, and responds
 * to them with MOVED. Leaving them out is safe only because the scan ends with a check that no slot has moved.
 */
function send(server: RedisServer, commands: readonly Command[]): Promise<readonly unknown[]> {
  return server.run(async (redis) => {
    const results = await redis.pipeline(commands.map((it) => [...it])).exec();
    return (results ?? []).map(([error, response]) => {
      if (error === null) return response;
      if (error.message.startsWith("WRONGTYPE")) return "wrong-type";
      if (error.message.startsWith("MOVED")) return "moved";
      throw error;
    });
  });
}

function refusal(key: Buffer, error: Unstorable): Entry {
  return entryOf(key, () => {
    throw error;
  });
}

function entryOf(key: Buffer, fields: () => Fields): Entry {
  return {
    get where() {
      return `key ${keyName(key.subarray(0, SHOWN_KEY_BYTES_MAX))}`;
    },
    end: 0,
    fields,
  };
}
