// With random grants and keys, a user changes nothing outside its grants, and its responses are the same whatever is
// stored outside them. Each case makes the same requests in two worlds: sets of buckets that are equal only where the
// user may read. A model says which requests are allowed, so a check that refuses too much fails too.
import assert, { AssertionError } from "node:assert/strict";
import { Agent } from "node:http";
import { expect, test } from "vitest";
import { KvClient } from "../../../../src/client/client.ts";
import { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { send } from "../../../support/http/raw-http.ts";
import { startCluster } from "../../../support/processes/cluster.ts";
import { SEED } from "../../../support/seed.ts";
import { OpenApiDocument } from "../../../unit/node/http/openapi-document.ts";
import { bearer, usersFile } from "../support.ts";
import { ROUTE_CASES } from "./route-cases.ts";
import {
  bucketOf,
  isGranted,
  KEYS,
  MODES,
  pick,
  PREFIXES,
  SECRET,
  Tenant,
  type Mode,
  type ModelGrant,
  type World,
} from "./tenant.ts";

const { operations } = new OpenApiDocument();
/** A mutant must be caught within this many cases. */
const MUTANT_CASES = 30;

interface Operator {
  readonly client: KvClient;
  readonly connection: World["connection"];
  /** The JSON at this target. */
  readonly get: <T>(target: string) => Promise<T>;
}

export function testIsolation({
  cases,
  mutants,
}: {
  cases: number;
  mutants: readonly string[];
}): void {
  test("every path of openapi.yaml has a case", () => {
    expect(new Set(Object.keys(ROUTE_CASES))).toEqual(new Set(operations.map(({ path }) => path)));
  });

  test(`no route shows or changes anything outside a user's grants (${cases} cases)`, () =>
    expect(runCases(cases, undefined)).resolves.toBeUndefined());

  test.each(mutants)("the mutant %s is caught", async (mutant) => {
    const failure = await runCases(MUTANT_CASES, mutant).catch((error: Error) => error.cause);
    expect(failure).toBeInstanceOf(AssertionError);
  });
}

async function runCases(cases: number, mutant: string | undefined): Promise<void> {
  const { ada, file } = await usersFile();
  const nodeOptions = { initialUsers: file, drainNoticeMs: "0", requestTimeoutMs: "30000" };
  await using cluster = await startCluster({ nodes: 1, nodeOptions, mutant });
  const { url } = cluster.node("n1");
  await using client = new KvClient({ endpoints: url, token: ada, timeoutMs: 30_000 });
  const agent = new Agent({ keepAlive: true });
  using _ = { [Symbol.dispose]: () => agent.destroy() };
  const connection = { port: Number(new URL(url).port), agent };
  const get = async <T>(target: string): Promise<T> =>
    JSON.parse((await send({ ...connection, target, headers: bearer(ada) })).body) as T;
  for (let number = 1; number <= cases; number++) {
    const rng = (): SeededRng => new SeededRng(`grants ${SEED} ${number}`);
    const grants = randomGrants(rng().fork("grants"));
    const run = (side: string): Promise<readonly string[]> =>
      transcriptIn({ name: `world${number}${side}`, grants }, rng(), { client, connection, get });
    try {
      const [one, other] = [await run("a"), await run("b")];
      for (const [at, line] of one.entries()) assert.equal(other[at], line);
    } catch (cause) {
      throw new Error(`case ${number} of FC_SEED=${SEED}: ${JSON.stringify(grants)}`, { cause });
    }
  }
}

function randomGrants(rng: SeededRng): readonly ModelGrant[] {
  return Array.from({ length: 2 + rng.below(4) }, () => ({
    access: pick(rng, ["read", "write"] as const),
    mode: pick(rng, MODES),
    prefix: pick(rng, PREFIXES),
  }));
}

async function transcriptIn(
  planned: Pick<World, "name" | "grants">,
  rng: SeededRng,
  operator: Operator,
): Promise<readonly string[]> {
  const world = await createWorld(planned, rng, operator);
  const tenant = new Tenant(world, rng.fork("requests"));
  const before = await unwritable(world, operator);
  for (const call of operations) await ROUTE_CASES[call.path]?.(tenant, call);
  assert.deepEqual(await unwritable(world, operator), before);
  return tenant.transcript;
}

async function createWorld(
  { name, grants }: Pick<World, "name" | "grants">,
  rng: SeededRng,
  { client, connection, get }: Operator,
): Promise<World> {
  const [inside, outside] = [rng.fork("inside"), rng.fork(name)];
  const firstCursors = new Map<Mode, string>();
  for (const mode of MODES) {
    const bucket = bucketOf({ name }, mode);
    await client.admin.putBucket(bucket, { mode, changes: "on", historySeconds: 3_600 });
    firstCursors.set(
      mode,
      (await get<{ cursor: string }>(`/v1/changes/${bucket}?since=now`)).cursor,
    );
    const writes = KEYS.map(async (key) => {
      const isInside = isGranted(grants, { access: "read", mode, key });
      const state = pick(isInside ? inside : outside, ["value", "value", "deleted", "absent"]);
      if (state === "absent") return;
      const { context } = await client.put(key, isInside ? "5" : `${SECRET} ${name}`, { bucket });
      if (state === "deleted") await client.delete(key, { bucket, ...(context && { context }) });
    });
    await Promise.all(writes);
  }
  const texts = grants.map(
    ({ access, mode, prefix }) => `${access}:${bucketOf({ name }, mode)}${prefix && "/"}${prefix}`,
  );
  const { token = "" } = await client.admin.addUser(name, { grants: texts, allowOpenPrefix: true });
  // Makes the node count the keys, so that it has sizes to hide.
  await client.admin.usage();
  return { name, grants, token, connection, firstCursors };
}

/** The configuration's version, and each key that the user may not write, with its ETag and expiry. */
async function unwritable(world: World, { get }: Operator): Promise<unknown> {
  const { documentVersion } = await get<{ documentVersion: number }>("/v1/members");
  const listings = MODES.map(async (mode) => {
    const { keys } = await get<{ keys: { key: string }[] }>(
      `/v1/kv/${bucketOf(world, mode)}/?values`,
    );
    return keys.filter(({ key }) => !isGranted(world.grants, { access: "write", mode, key }));
  });
  return [documentVersion, await Promise.all(listings)];
}
