// Errors say which call failed.
import { inspect } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import session from "express-session";
import { createSessionStore } from "../../../../src/client/adapters/express-session.ts";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, found, problem, type Behaviour } from "../../../support/fakes/fake-node.ts";
import { VirtualEndpoints } from "../sending/virtual-endpoints.ts";
import { errorOf } from "../support.ts";

const [KEY, bucket] = ["ada@example.org", "emails"];

async function connect(
  keysInErrors: true | undefined,
  behaviour: Behaviour = () => problem("forbidden", { index: 0 }),
) {
  const node = await FakeNode.open(behaviour);
  const client = new KvClient({ endpoints: node.url, keysInErrors });
  onTestFinished(async () => {
    await client.close();
    await node[Symbol.asyncDispose]();
  });
  return client;
}

/** All that a logger may print of an error. */
function logged(error: unknown): string {
  return inspect(error, { depth: null, showHidden: true }) + JSON.stringify(error);
}

const CALLS = Object.entries<(kv: KvClient) => Promise<unknown>>({
  get: (kv) => kv.jsonBucket(bucket).get(KEY),
  put: (kv) => kv.put(KEY, "v", { bucket }),
  delete: (kv) => kv.transaction().delete(KEY, { bucket }).commit(),
  touch: (kv) => kv.touch(KEY, { bucket, ttlSeconds: 1 }),
  increment: (kv) => kv.transact((tx) => tx.increment(KEY, { bucket })),
  update: (kv) => kv.update(KEY, () => "v", { bucket }),
});

test.for(CALLS)(
  "the error of %s names the call once, and has the caller's frame",
  async ([name, call]) => {
    async function registerUser(kv: KvClient): Promise<void> {
      await call(kv);
    }
    const error = await errorOf(registerUser(await connect(true)));
    expect(error.message).toBe(`${name} of key '${KEY}' in bucket 'emails': about forbidden`);
    expect(error.data).toMatchObject({ bucket, key: KEY });
    expect(error.stack).toContain("registerUser");
    const usual = await errorOf(registerUser(await connect(undefined)));
    expect(logged(usual)).toContain(`${name} of a key in bucket 'emails'`);
    expect(logged(usual)).not.toContain("ada@");
    expect(usual.data.key).toBe(KEY);
  },
);

test("the error about a stored value that is not JSON hides the key from loggers", async () => {
  const kv = await connect(undefined, () => found("{"));
  const error: unknown = await kv
    .jsonBucket(bucket)
    .get(KEY)
    .catch((thrown: unknown) => thrown);
  expect(logged(error)).toMatch(/^TypeError: a key in bucket 'emails' is not JSON/);
  expect(logged(error)).not.toContain("ada@");
  expect(error).toHaveProperty("key", KEY);
});

test.for([
  [undefined, "a key in bucket 'emails'"],
  [true, `'${KEY}'`],
] as const)("with keysInErrors: %s, a held lock is %s", async ([keysInErrors, place]) => {
  const network = await VirtualEndpoints.open(() => problem("condition-unmet"));
  const kv = network.client([1], { keysInErrors });
  const error = await network.run(errorOf(kv.lock(KEY, { bucket, timeoutMs: 1 })));
  expect(error.message).toBe(`${place} has another holder after 1 ms of waiting`);
  expect([error.data.key, logged(error).includes("ada@")]).toEqual([KEY, keysInErrors === true]);
});

test("an error has the key as it was at the call, without control characters", async () => {
  const kv = await connect(true);
  const key = Buffer.from("a\n");
  const failing = [errorOf(kv.get(key)), errorOf(kv.get("a\n"))];
  key.fill(0);
  for (const { message } of await Promise.all(failing)) expect(message).toMatch(/key 'a%0a'/i);
});

test("the session store keeps session ids out of its errors, whatever the client's options", async () => {
  const store = createSessionStore(session, { client: await connect(true), bucket });
  for (const method of ["get", "destroy"] as const) {
    const error = await new Promise((resolve) => store[method](KEY, resolve));
    expect(error).toMatchObject({ code: "forbidden", data: { bucket } });
    expect(inspect(error, { depth: null })).not.toContain(KEY);
  }
});
