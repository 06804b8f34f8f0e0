/**
 * `npm run bench -- tombstones`: counts the records on disk before and after the garbage collection of a strong
 * bucket's expired keys. The nodes run in this process, on LevelDB and in real time. They get a `forgetAfterMs` of
 * seconds, which the command line refuses. Exits with 1 if records remain.
 */
import { mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Config } from "../../src/core/config/config.ts";
import { utf8 } from "../../src/core/encoding/bytes.ts";
import { KvError } from "../../src/core/errors.ts";
import { parseKey } from "../../src/core/ids.ts";
import { PARTITION_COUNT } from "../../src/core/partition.ts";
import { recordKeyPrefix } from "../../src/core/record-key.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { metadataPages } from "../../src/node/replica/metadata-pages.ts";
import type { Operations } from "../../src/ports/operations.ts";
import { freePorts } from "../../test/support/processes/free-ports.ts";
import {
  exitOnSignals,
  folderPrefix,
  removeFolder,
} from "../../test/support/processes/leftovers.ts";
import { machineText, thisMachine } from "../machine.ts";
import { openThreeNodes, STRONG_BUCKET } from "../operations/three-nodes.ts";
import { atLeastOne } from "../options.ts";
import { randomValue } from "../load/values.ts";

const WRITERS = 128;
const ATTEMPTS_MAX = 30;
const COUNT_EVERY_MS = 10_000;
/** Collection takes about five anti-entropy passes, which slow down on a busy machine. */
const COLLECTION_MS_MAX = 30 * 60_000;
const KEEPING = { forgetAfterMs: 0, antiEntropyKeysPerSecond: 0 };
const COLLECTING = {
  forgetAfterMs: 4_000,
  antiEntropyEveryMs: 1_000,
  antiEntropyKeysPerSecond: 1_000_000,
};

const { values } = parseArgs({ options: { keys: { type: "string", default: "200000" } } });
const keys = atLeastOne("keys", values.keys);

exitOnSignals();
const folder = await mkdtemp(folderPrefix("test"));
const storages = await Promise.all(
  ["n1", "n2", "n3"].map((id) => LevelStorage.open(join(folder, id))),
);
const ports = await freePorts(storages.length);
try {
  console.log(machineText(thisMachine()));
  await withNodes(KEEPING, writeKeys);
  console.log(
    `${keys} keys with a TTL of 1 s; records on each node: ${(await count()).join(", ")}`,
  );
  process.exitCode = (await withNodes(COLLECTING, untilCollected)) ? 0 : 1;
} finally {
  await Promise.all(storages.map((storage) => storage.close()));
  removeFolder(folder);
}

async function withNodes<T>(
  options: Partial<Config>,
  use: (operations: Operations) => Promise<T>,
): Promise<T> {
  const { operations, close } = await openThreeNodes({ options, ports, storages });
  try {
    return await use(operations);
  } finally {
    await close();
  }
}

async function writeKeys(operations: Operations): Promise<void> {
  let written = 0;
  const writer = async (): Promise<void> => {
    while (written < keys) await writeKey(operations, `session/${written++}`);
  };
  await Promise.all(Array.from({ length: WRITERS }, writer));
}

async function writeKey(operations: Operations, key: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await operations.write({
        bucket: STRONG_BUCKET,
        key: parseKey(utf8(key)),
        content: { value: randomValue(100), contentType: undefined, contentEncoding: undefined },
        ttlSeconds: 1,
        timeoutMs: 10_000,
        w: undefined,
        durability: undefined,
        writeId: undefined,
        attempt: 1,
      });
      return;
    } catch (error) {
      if (!(error instanceof KvError) || attempt === ATTEMPTS_MAX) throw error;
      await sleep(100 * attempt);
    }
  }
}

async function untilCollected(): Promise<boolean> {
  const begun = performance.now();
  while (performance.now() - begun < COLLECTION_MS_MAX) {
    await sleep(COUNT_EVERY_MS);
    const counts = await count();
    const seconds = Math.round((performance.now() - begun) / 1_000);
    console.log(`after ${seconds} s of garbage collection: ${counts.join(", ")}`);
    if (counts.every((records) => records === 0)) return true;
  }
  return false;
}

function count(): Promise<readonly number[]> {
  const range = { after: recordKeyPrefix(0), before: recordKeyPrefix(PARTITION_COUNT) };
  const page = { entriesMax: 5_000, bytesMax: 4 * 1024 * 1024 };
  return Promise.all(
    storages.map(async (storage) => {
      let records = 0;
      const scanner = { scanMetadata: storage.scan.bind(storage) };
      for await (const entries of metadataPages(scanner, range, page)) records += entries.length;
      return records;
    }),
  );
}
