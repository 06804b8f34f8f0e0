import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { Admin } from "../../../src/client/admin.ts";
import { JsonBucket } from "../../../src/client/json-bucket.ts";
import { KvClient } from "../../../src/client/client.ts";
import { PROPERTIES } from "../../../src/core/buckets/bucket-properties.ts";
import { OPTIONS } from "../../../src/core/config/config.ts";

const MiB = 1024 * 1024;
/** In a cluster of three, a node has one send queue for each of its two peers. */
const PEERS = 2;

test("the memory limit in docs/operate/sizing.md and docker-compose.yml covers all of a node's buffers and queues", () => {
  const page = readFileSync("docs/operate/sizing.md", "utf8");
  const memoryLimit = Number(/Allow (\d+) GiB per node/.exec(page)?.[1]) * 1024 * MiB;
  // A node's documented memory use before its write buffers and block cache fill.
  const baseline = Number(/uses about (\d+) MB/.exec(page)?.[1]) * 1e6;
  const defaultOf = ({ default: bytes = Infinity }: { readonly default: number | undefined }) =>
    bytes;
  // Values in transit from and to clients, and writes that wait for the disk.
  const queues = defaultOf(OPTIONS.clientBytesMax) + defaultOf(OPTIONS.commitQueueBytesMax);
  // The storage's memory without the record cache, which is counted as part of the baseline.
  const storageBuffers =
    defaultOf(OPTIONS.storageMemoryBytes) - defaultOf(OPTIONS.recordCacheBytes);
  // The worst case with default options: every buffer and queue is full at once.
  expect(memoryLimit).toBeGreaterThan(
    baseline + storageBuffers + queues + PEERS * defaultOf(OPTIONS.peerQueueBytesMax),
  );
  const compose = parse(readFileSync("docker-compose.yml", "utf8"), { merge: true }) as {
    readonly services: { readonly kv1: { readonly mem_limit: string } };
  };
  expect(compose.services.kv1.mem_limit).toBe(`${memoryLimit / 1024 / MiB}g`);
});

test("docs/reference/buckets.md lists every bucket property", () => {
  const page = readFileSync("docs/reference/buckets.md", "utf8");
  const listed = [...page.matchAll(/^\| `(\w+)` +\|/gm)].map(([, name]) => name);
  expect(new Set(listed)).toEqual(new Set(Object.keys(PROPERTIES)));
});

const methodsOf = ({ prototype }: { readonly prototype: object }): readonly string[] =>
  Object.getOwnPropertyNames(prototype).filter((name) => !["constructor", "admin"].includes(name));

test.for([
  // The client's own administrative methods are deprecated aliases.
  ["client.md", methodsOf(KvClient).filter((name) => !(name in Admin.prototype))],
  ["client-admin.md", methodsOf(Admin)],
  ["json-buckets.md", methodsOf(JsonBucket)],
] as const)(
  "docs/reference/%s lists every method of the client class that it documents",
  ([page, methods]) => {
    const [, reference = ""] = readFileSync(`docs/reference/${page}`, "utf8").split(
      "\n## Methods\n",
    );
    expect(methods).not.toEqual([]);
    expect(methods.filter((name) => !reference.includes(`\`${name}(`))).toEqual([]);
  },
);
