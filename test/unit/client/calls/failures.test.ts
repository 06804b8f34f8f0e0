// Errors say which call failed.
import { inspect } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import session from "express-session";
import { createSessionStore } from "../../../../src/client/adapters/express-session.ts";
import { KvClient } from "../../../../src/client/client.ts";
import { FakeNode, found, problem, type Behaviour } from "../../../support/fakes/fake-node.ts";
import { errorOf } from "../support.ts";

const [KEY, bucket] = ["ada@example.org", "emails"];

async function connect(
  keysInErrors: boolean,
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
    const logged = inspect(await errorOf(registerUser(await connect(false))), { depth: 9 });
    expect(logged).toContain(`${name} of a key in bucket 'emails'`);
    expect(logged).not.toContain("ada@");
  },
);

test("keysInErrors also covers a stored value that is not JSON", async () => {
  const kv = await connect(false, () => found("{"));
  await expect(kv.jsonBucket(bucket).get(KEY)).rejects.toThrow(/^a key in bucket 'emails' is not/);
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
