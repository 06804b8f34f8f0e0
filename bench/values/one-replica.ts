import { Level } from "level";
import type { RecordKey } from "../../src/core/record-key.ts";
import { encodeRecord } from "../../src/core/version/lww/lww-record.ts";
import { metadataOf } from "../../src/core/version/record-metadata.ts";
import { decodeMetadataRecord } from "../../src/core/version/metadata-record.ts";
import { LevelStorage } from "../../src/node/io/level/level-storage.ts";
import { DEADLINE, openRecords } from "../micro/open-records.ts";
import { keyOf, writeAt } from "../micro/records.ts";

/** The total size of the values: more than LevelDB caches, but small enough for the page cache. */
const DATA_BYTES = 64 * 1_024 * 1_024;
const SCANNED = 32;
const ALL = { after: Uint8Array.of(0x72), before: Uint8Array.of(0x73) };
/** Coprime with the number of keys, so every key is visited, each far from the previous one. */
const STRIDE = 4_099;

/** `scan` is what listings and anti-entropy read of each key. */
export type Work = "get" | "digest" | "scan" | "put";

interface BenchReplica {
  /** Each resolves to the number of keys that it processed. */
  readonly works: Readonly<Record<Work, () => Promise<number>>>;
  readonly close: () => Promise<void>;
}

/** A replica that holds values of one size, and has nothing left to compact. */
export async function openReplica(
  path: string,
  { valueBytes, apartBytesMin }: { valueBytes: number; apartBytesMin: number },
): Promise<BenchReplica> {
  const options = { apartBytesMin, recordCacheBytes: 0 };
  const keys = Array.from({ length: DATA_BYTES / valueBytes }, (_, i) => keyOf(`key${i}`));
  let turn = 0;
  const nextKey = (): RecordKey => keys[(turn++ * STRIDE) % keys.length] ?? keyOf("key0");
  const put = ({ commits }: Awaited<ReturnType<typeof openRecords>>): Promise<number> => {
    const key = nextKey();
    const { version, recent } = writeAt(turn, { valueBytes });
    const record = encodeRecord(key, version, recent);
    const write = { key, record, durability: "async", purpose: "client" } as const;
    return new Promise((resolve, reject) =>
      commits.write(write, DEADLINE, ({ kind }) =>
        kind === "ok" ? resolve(1) : reject(new Error(kind)),
      ),
    );
  };

  const first = await LevelStorage.open(path);
  const filling = await openRecords(first, options);
  for (const _ of keys) await put(filling);
  await filling.close();
  await compact(path);

  const records = await openRecords(await LevelStorage.open(path), options);
  const read = (withValues: boolean): Promise<number> =>
    new Promise((resolve, reject) =>
      records.reads.read({ key: nextKey(), withValues }, DEADLINE, (answer) => {
        if (answer.kind !== "ok") return reject(new Error(answer.reason));
        const known = answer.value;
        const isFound = known.kind === "metadata" || known.record !== undefined;
        return isFound ? resolve(1) : reject(new Error("the key is there"));
      }),
    );
  let after: Uint8Array = ALL.after;
  const scan = async (): Promise<number> => {
    const bounds = { entriesMax: SCANNED, bytesMax: DATA_BYTES };
    const { entries, ended } = await records.storage.scanMetadata({ ...ALL, after }, bounds);
    for (const { key, value: bytes } of entries) {
      const metadataRecord = decodeMetadataRecord(key as RecordKey, bytes);
      if (metadataRecord.kind === "metadata")
        metadataOf(key as RecordKey, metadataRecord.record, true);
    }
    after = ended ? ALL.after : (entries.at(-1)?.key ?? ALL.after);
    return entries.length;
  };
  return {
    works: { get: () => read(true), digest: () => read(false), scan, put: () => put(records) },
    close: records.close,
  };
}

async function compact(path: string): Promise<void> {
  const level = new Level<Uint8Array, Uint8Array>(path, { keyEncoding: "buffer" });
  await level.open();
  await level.compactRange(Uint8Array.of(0), Uint8Array.of(255));
  await level.close();
}
