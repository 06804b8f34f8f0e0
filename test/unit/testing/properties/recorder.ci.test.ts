import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  assertConsistent,
  createRecorder,
  simulate,
  type Cluster,
  type Recorder,
} from "../../../../src/testing/testing.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";
import { everyCall } from "./every-call.ts";

const buckets = {
  weak: { r: 1, w: 1 },
  carts: { mode: "siblings", r: 1, w: 1 },
  strong: { mode: "strong" },
};
const STRONG = { bucket: "strong" };

const recorded = (body: (cluster: Cluster, recorder: Recorder) => Promise<unknown>) =>
  simulate({ seed: 1, buckets }, async (cluster) => {
    const recorder = createRecorder(cluster);
    await body(cluster, recorder);
    await cluster.recover();
    return recorder.finish();
  });

test("the recorder raises no false alarm", async () => {
  await expect(fc.assert(everyCall(), { numRuns: 3 })).resolves.toBeUndefined();
});

test("a stale read explains itself, also if its value was written again and has a TTL", async () => {
  const history = await recorded(async (cluster, { record }) => {
    const [n1, n3] = [record(cluster.clientOf("n1")), record(cluster.clientOf("n3"))];
    await n1.update("other", () => "v", STRONG);
    await cluster.isolate("n3");
    for (const bucket of ["weak", "carts"]) {
      for (let puts = 0; puts < 2; puts++)
        await n1
          .jsonBucket(bucket)
          .put("k", { a: 1 }, { ttlSeconds: 3_600 })
          .catch(() => undefined);
      await n3.batch([{ op: "get", bucket, key: "k" }]);
    }
  });
  const report = join(temporaryFolder(), "report.html");
  expect(() => assertConsistent(history, { report })).toThrow(
    /^The history has stale reads \(regular\)\.\n {2}key "weak\/k": get of nothing .*\nThe requests' settings allow this \(N=3, R=1, W=1, sync\).*\n(Also violated.*\n)?Report: .*report\.html$/,
  );
  expect(() => assertConsistent(history, { checkers: ["lost-siblings"] })).toThrow(
    "lost concurrent writes",
  );
  expect(readFileSync(report, "utf8")).toContain("isolate");
  assertConsistent(history, { allowAnomalies: true });
  expect(() => assertConsistent(history, { checkers: ["regulr"] })).toThrow(
    "the checkers are unwritten",
  );
});

test("a write by a client that is not recorded is a violation that names this cause", async () => {
  const history = await recorded(async (cluster, { record }) => {
    await record(cluster.clientOf("n1")).put("k", "a");
    await cluster.clientOf("n2").put("k", "b");
  });
  expect(() => assertConsistent(history)).toThrow(
    /no client wrote[^]*every client that writes this key is recorded/,
  );
});

test("a history of keys that cannot be checked is undecided, and says why", async () => {
  const history = await recorded(async ({ client }, { record }) => {
    await record(client).transaction().put("t", "a", STRONG).commit();
    await client.increment("n", { ...STRONG, ttlSeconds: 60 });
    await client.lock("l", STRONG, () => client.get("l", STRONG));
    await client.get("t", STRONG);
  });
  expect(history.unchecked.map(({ key }) => key)).toEqual(["strong/t", "strong/l", "strong/n"]);
  expect(() => assertConsistent(history)).toThrow(
    /undecided[^]*"strong\/t" is not checked, because a transaction/,
  );
});

test("assertConsistent passes no history that proves nothing", () => {
  const common = {
    process: 0,
    key: "k",
    type: "ok",
    node: null,
    error: null,
    n: 1,
    r: 1,
    w: 1,
    durability: "sync",
  };
  const put = { ...common, op: "put", value: "a", call: 1, return: 2 };
  const get = { ...common, op: "get", value: "a", call: 3, return: 4 };
  assertConsistent([put, get]);
  for (const lines of [[], [put]]) {
    expect(() => assertConsistent(lines, { pre: () => undefined })).toThrow(
      expect.objectContaining({ result: "undecided" }),
    );
    expect(() => assertConsistent(lines, { pre: fc.pre })).toThrow(fc.PreconditionFailure);
  }
  expect(() => assertConsistent([put, { ...get, value: null }], { pre: fc.pre })).toThrow(
    expect.objectContaining({ result: "violated" }),
  );
  expect(() => assertConsistent(Promise.resolve([put, get]) as never)).toThrow(
    "await recorder.finish()",
  );
  expect(() => assertConsistent([put, { ...get, op: "fetch" }])).toThrow(
    "operation 2 of the history is malformed",
  );
});
