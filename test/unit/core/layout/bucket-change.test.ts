// `changedConfig` applies a change to the cluster configuration, and returns the same object for a
// no-op. Finalising an upgrade ends the option to roll back, and enables the new release's features.

import { expect, test } from "vitest";
import { DEFAULT_BUCKET } from "../../../../src/core/buckets/bucket.ts";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import { BUCKETS_MAX } from "../../../../src/core/layout/bucket-change.ts";
import {
  firstClusterConfig,
  type ClusterConfig,
} from "../../../../src/core/layout/cluster-config.ts";
import {
  changedConfig,
  changeJson,
  parseChange,
} from "../../../../src/core/layout/config-change.ts";
import { clusterConfigJson, parseClusterConfig } from "../../../../src/core/layout/config-json.ts";
import { NO_PLAN } from "../../../../src/core/layout/plan.ts";

const INITIAL_CONFIG = firstClusterConfig(parsePeers("n1=h1:1,n2=h2:2,n3=h3:3"));
const NAME = parseBucketName("carts");
// `expect` is a precondition on the bucket: "absent" creates, "present" updates, "any" does either.
const CREATE = { kind: "put", name: NAME, properties: { w: 3 }, expect: "absent" } as const;
const CREATED = changedConfig(INITIAL_CONFIG, CREATE);
const errorWithCode = (wanted: string) => expect.objectContaining({ code: wanted });

test("creating a bucket increments the configuration version and keeps the layout", () => {
  expect(CREATED.version).toBe(INITIAL_CONFIG.version + 1);
  expect(CREATED.layout).toBe(INITIAL_CONFIG.layout);
  expect(CREATED.buckets.get(NAME)).toMatchObject({ mode: "lww", n: 3, r: 2, w: 3 });
  expect(INITIAL_CONFIG.buckets.has(NAME)).toBe(false);
});

test("repeating a change does not create a new version", () => {
  expect(changedConfig(CREATED, CREATE)).toBe(CREATED);
  expect(changedConfig(CREATED, { ...CREATE, expect: "any" })).toBe(CREATED);
});

test("a bucket cannot be created again with other properties, or updated before it exists", () => {
  expect(() => changedConfig(CREATED, { ...CREATE, properties: {} })).toThrow(
    errorWithCode("bucket-exists"),
  );
  const present = { ...CREATE, expect: "present" } as const;
  expect(() => changedConfig(INITIAL_CONFIG, present)).toThrow(errorWithCode("bucket-not-found"));
  expect(
    changedConfig(CREATED, { ...present, properties: { r: 1 } }).buckets.get(NAME),
  ).toMatchObject({
    r: 1,
    w: 3,
  });
});

test(`there are at most ${BUCKETS_MAX} buckets, not counting removed ones; those that exist can still be changed`, () => {
  const [properties] = CREATED.buckets.values();
  if (properties === undefined) throw new Error("expected a bucket");
  const buckets = new Map(CREATED.buckets);
  for (let i = buckets.size; i < BUCKETS_MAX; i++) {
    buckets.set(parseBucketName(`b${i}`), properties);
  }
  const config = { ...CREATED, buckets };
  const more = { ...CREATE, name: parseBucketName("more") };
  expect(() => changedConfig(config, more)).toThrow(errorWithCode("too-many-buckets"));
  const removed = changedConfig(config, { kind: "remove", name: parseBucketName("b9") });
  expect(changedConfig(removed, more).buckets.size).toBe(BUCKETS_MAX);
  expect(changedConfig(config, { ...CREATE, properties: { r: 1 }, expect: "any" }).version).toBe(
    config.version + 1,
  );
});

test("removing a bucket is idempotent and reserves its name", () => {
  const remove = { kind: "remove", name: NAME } as const;
  const removed = changedConfig(CREATED, remove);
  expect([removed.version, removed.buckets.has(NAME)]).toEqual([CREATED.version + 1, false]);
  expect(changedConfig(removed, remove)).toBe(removed);
  for (const expected of ["any", "absent", "present"] as const) {
    const again = { ...CREATE, expect: expected };
    expect(() => changedConfig(removed, again)).toThrow(errorWithCode("bucket-removed"));
  }
});

test("a released name gets a new generation, and a late repetition of the release does not free it again", () => {
  const remove = { kind: "remove", name: NAME } as const;
  const release = { kind: "release-names", upTo: 1 } as const;
  const removed = changedConfig(CREATED, remove);
  const free = changedConfig(removed, release);
  expect([free.version, free.removed.size]).toEqual([removed.version + 1, 0]);
  expect(changedConfig(free, remove)).toBe(free);
  const again = changedConfig(free, CREATE);
  expect(again.removals?.generations).toEqual(new Map([[NAME, 1]]));
  const removedAgain = changedConfig(again, remove);
  expect(changedConfig(removedAgain, release)).toBe(removedAgain);
});

test("a bucket's change feed starts from the current configuration version each time that it is turned on", () => {
  const setChanges = (config: ClusterConfig, changes: "on" | "off") =>
    changedConfig(config, { ...CREATE, properties: { changes }, expect: "present" });
  // `changesSince` is the configuration version at which the feed started.
  const on = setChanges(CREATED, "on");
  expect(on.buckets.get(NAME)).toMatchObject({ changes: "on", changesSince: on.version });
  const off = setChanges(on, "off");
  expect(off.buckets.get(NAME)?.changesSince).toBeUndefined();
  expect(setChanges(off, "on").buckets.get(NAME)?.changesSince).toBe(off.version + 1);
});

test("neither a missing bucket nor the default bucket can be removed", () => {
  expect(() => changedConfig(INITIAL_CONFIG, { kind: "remove", name: NAME })).toThrow(
    errorWithCode("bucket-not-found"),
  );
  const name = parseBucketName("default");
  expect(() => changedConfig(INITIAL_CONFIG, { kind: "remove", name })).toThrow(
    errorWithCode("bucket-property-invalid"),
  );
});

test("cluster configurations and bucket changes round-trip through JSON", () => {
  const properties = {
    mode: "siblings",
    ttlSeconds: 5,
    siblingsMax: 3,
    blindWrites: "refuse",
  } as const;
  const other = { ...CREATE, name: parseBucketName("sets"), properties };
  const removed = changedConfig(changedConfig(CREATED, other), { kind: "remove", name: NAME });
  const json: unknown = JSON.parse(JSON.stringify(clusterConfigJson(removed)));
  expect(parseClusterConfig(json, INITIAL_CONFIG.layout)).toEqual(removed);
  const changes = [
    other,
    { ...CREATE, properties: { ttlSeconds: undefined } },
    { kind: "remove", name: NAME },
  ] as const;
  for (const change of changes) {
    expect(parseChange(JSON.parse(JSON.stringify(changeJson(change))))).toEqual(change);
  }
});

test.each([
  [],
  3,
  null,
  {},
  { version: 0, buckets: {}, removed: [] },
  { version: 1, buckets: [], removed: [] },
])("%j is not a valid cluster configuration", (json) => {
  expect(parseClusterConfig(json, INITIAL_CONFIG.layout)).toBeUndefined();
});

test.each([null, {}, { kind: "put", name: "b" }, { kind: "drop", name: "b" }, { kind: "remove" }])(
  "%j is not a valid configuration change",
  (json) => {
    expect(parseChange(json)).toBeUndefined();
  },
);

test("while a rebalance lowers N, a bucket's value limit can be changed but R and W cannot", () => {
  const voters = new Map(
    INITIAL_CONFIG.layout.members.map(({ id }) => [id, id.slice(1).repeat(16)]),
  );
  const sizes = new Map([[DEFAULT_BUCKET, { n: 2 }]]);
  // A rebalance in which n3 leaves and the default bucket's N drops from 3 to 2.
  const plan = { ...NO_PLAN, leave: [parseNodeId("n3")], sizes };
  const shrinking = changedConfig({ ...INITIAL_CONFIG, voters }, plan);
  const put = { kind: "put", name: DEFAULT_BUCKET, expect: "present" } as const;
  const changed = changedConfig(shrinking, { ...put, properties: { valueBytesMax: 100 } });
  expect(changed.buckets.get(DEFAULT_BUCKET)).toMatchObject({ valueBytesMax: 100, next: { n: 2 } });
  expect(() => changedConfig(shrinking, { ...put, properties: { r: 1 } })).toThrow(
    "r: n of 'default' is going from 3 to 2; change r after that rebalance has finished",
  );
  expect(() => changedConfig(shrinking, { ...put, properties: { w: 3 } })).toThrow(
    "w: n of 'default' is going from 3 to 2; change w after that rebalance has finished",
  );
});

test("the present N cancels a pending change of that bucket's N, and of no other", () => {
  const voters = new Map(CREATED.layout.members.map(({ id }) => [id, id.slice(1).repeat(16)]));
  const put = (config: ClusterConfig, name: typeof NAME, properties: object) =>
    changedConfig(config, { kind: "put", name, properties, expect: "present" });
  const pending = put(put({ ...CREATED, voters }, NAME, { n: 1 }), DEFAULT_BUCKET, { n: 2 });
  const one = put(pending, NAME, { n: 3, r: 3 });
  expect(one.version).toBe(pending.version + 1);
  expect(one.buckets.get(NAME)).toMatchObject({ n: 3, r: 3, w: 3 });
  expect([NAME, DEFAULT_BUCKET].map((name) => one.buckets.get(name)?.next?.n)).toEqual([
    undefined,
    2,
  ]);
  expect(put(one, NAME, { n: 3, r: 3 })).toBe(one);
  const both = put(one, DEFAULT_BUCKET, { n: 3 });
  expect([both.layout.transfer, both.buckets.get(DEFAULT_BUCKET)?.next]).toEqual([
    undefined,
    undefined,
  ]);
});

test("a bucket keeps its pending change of N when an edit makes it equal to another bucket", () => {
  const carts = CREATED.buckets.get(NAME);
  const resizing = { ...carts, w: 2, ttlSeconds: 60, next: { n: 2, r: 2, w: 2 } };
  const config = { ...CREATED, buckets: new Map(CREATED.buckets).set(NAME, resizing as never) };
  const change = { ...CREATE, expect: "present", properties: { ttlSeconds: undefined } } as const;
  expect(changedConfig(config, change).buckets.get(NAME)).toMatchObject({ next: resizing.next });
});
