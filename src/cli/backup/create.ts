import { randomUUID } from "node:crypto";
import { basename } from "node:path";
import type { Bucket, KvClient } from "../../client/client.ts";
import { hasCode } from "../../core/errors.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { VERSION } from "../../core/releases/build.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { ROW_TIMEOUT_MS } from "../rows/row-client.ts";
import type { Sink } from "../rows/sink.ts";
import { BackupWriter } from "./backup-writer.ts";
import type { Chain } from "./chain.ts";
import { BucketCopier, type Copied } from "./copy-bucket.ts";
import {
  FORMAT,
  type ClusterName,
  type Manifest,
  type Needed,
  type TokenFloor,
} from "./manifest.ts";
import { mirrorPointOf, UNKNOWN_FROM } from "./mirror-points.ts";
import type { NodeTime } from "./node-time.ts";

export interface CreateModules {
  readonly client: Pick<KvClient, "admin" | "list" | "changesPage">;
  readonly sink: Pick<Sink, "append">;
  readonly time: Pick<NodeTime, "before" | "after">;
  readonly tokenFloor: () => Promise<TokenFloor>;
  readonly mirrors: () => Promise<readonly MirrorStatus[]>;
  readonly signal: AbortSignal;
  readonly onRow: () => void;
  readonly onNote: (text: string) => Promise<void>;
}

interface CreateOptions extends ClusterName {
  /** The base of an incremental backup; undefined for a full one. */
  readonly earlier: Chain | undefined;
}

interface Copy {
  readonly properties: Bucket;
  readonly copied: Copied;
}

/** Writes a backup of all buckets, including those created while it runs. */
export async function createBackup(
  { clusterId, identity, earlier }: CreateOptions,
  modules: CreateModules,
): Promise<Omit<Manifest, "blocks"> & { readonly bytes: number }> {
  const { sink, time, onNote } = modules;
  const writer = new BackupWriter(sink);
  const copying = new Copying(earlier, { ...modules, writer });
  const listedMs = await copying.begin();
  // A mirrored bucket has a change feed, which is read after this and so has everything that the mirror had stored.
  const mirrors = new Map(
    (await modules.mirrors()).map((each) => [each.bucket, mirrorPointOf(each)]),
  );
  const copies = await copying.finish();
  for (const copy of earlier === undefined ? [] : copies) {
    const cursor = earlier && cursorIn(earlier, copy.properties.name);
    if (copy.copied.isWhole) await onNote(fullCopyReason(copy, cursor));
  }
  const fromMs = Math.min(
    listedMs,
    ...copies.map(({ properties, copied }) => {
      const mirror = mirrors.get(properties.name);
      return Math.min(
        copied.fromMs,
        mirror ? Date.parse(mirror.completeUpTo ?? UNKNOWN_FROM) : Infinity,
      );
    }),
  );
  const hasTokens = copies.some(({ properties }) => properties.mode === "strong");
  const about = {
    format: FORMAT,
    id: randomUUID(),
    clusterId,
    identity,
    release: VERSION,
    from: new Date(fromMs).toISOString(),
    to: new Date(await time.after()).toISOString(),
    tokens: hasTokens ? await modules.tokenFloor() : undefined,
    needs: neededBy(copies, earlier),
    buckets: copies.map(({ properties, copied: { isWhole, cursor, rows } }) => ({
      properties,
      isWhole,
      cursor,
      rows,
      mirror: mirrors.get(properties.name),
    })),
  };
  return { ...about, bytes: await writer.finish(about) };
}

type CopyingModules = CreateModules & { readonly writer: BackupWriter };

/** Copies the buckets one by one, and then the changes made to them in the meantime. */
class Copying {
  readonly #earlier: Chain | undefined;
  readonly #modules: CopyingModules;
  readonly #copiers = new Map<string, BucketCopier>();
  #buckets: readonly Bucket[] = [];

  constructor(earlier: Chain | undefined, modules: CopyingModules) {
    this.#earlier = earlier;
    this.#modules = modules;
  }

  /** @returns a time such that every bucket created before it is copied */
  async begin(): Promise<number> {
    const { client, signal, time } = this.#modules;
    for (;;) {
      const listedMs = await time.before();
      const { buckets } = await client.admin.buckets({ timeoutMs: ROW_TIMEOUT_MS, signal });
      this.#buckets = buckets;
      const added = buckets.filter(({ name }) => !this.#copiers.has(name));
      if (added.length === 0) return listedMs;
      for (const bucket of added) {
        const copier = new BucketCopier(bucket, this.#modules);
        this.#copiers.set(bucket.name, copier);
        const since = this.#earlier && cursorIn(this.#earlier, bucket.name);
        await this.#unlessRemoved(bucket, () => copier.begin(since));
      }
    }
  }

  async finish(): Promise<readonly Copy[]> {
    const copies: Copy[] = [];
    for (const properties of this.#buckets) {
      const copier = this.#copiers.get(properties.name);
      const copied = copier && (await this.#unlessRemoved(properties, () => copier.finish()));
      if (copied !== undefined) copies.push({ properties, copied });
    }
    return copies;
  }

  async #unlessRemoved<T>({ name }: Bucket, work: () => Promise<T>): Promise<T | undefined> {
    const { onNote, writer } = this.#modules;
    try {
      return await work();
    } catch (error) {
      if (!hasCode(error, "bucket-not-found")) throw error;
      await writer.forget(name);
      await onNote(`bucket '${name}' was removed during the backup, and is left out`);
      return undefined;
    }
  }
}

function cursorIn({ last }: Chain, bucket: string): string | undefined {
  return last.manifest.buckets.find(({ properties }) => properties.name === bucket)?.cursor;
}

function fullCopyReason({ properties, copied }: Copy, cursor: string | undefined): string {
  const { name, changes } = properties;
  const why =
    changes !== "on"
      ? `its change feed is off: kv bucket set ${name} --changes on enables it`
      : cursor === undefined
        ? "the earlier backup has no change feed cursor for it"
        : `its changes since the earlier backup are unavailable (${copied.fullCopyReason})`;
  return `bucket '${name}' is copied in full: ${why}`;
}

/** The earlier backups that this one depends on: back to the last full copy of each bucket that is incremental here. */
function neededBy(copies: readonly Copy[], earlier: Chain | undefined): readonly Needed[] {
  const files = earlier?.files ?? [];
  const begins = copies
    .filter(({ copied }) => !copied.isWhole)
    .map(({ properties }) =>
      fullBackupAt(
        files.map(({ manifest }) => manifest),
        properties.name,
      ),
    );
  if (begins.length === 0) return [];
  return files
    .slice(Math.min(...begins))
    .map(({ path, manifest }) => ({ file: basename(path), id: manifest.id }));
}

/** The index of the last backup that has a full copy of the bucket. */
export function fullBackupAt(
  manifests: readonly Pick<Manifest, "buckets">[],
  bucket: string,
): number {
  const at = manifests.findLastIndex(({ buckets }) =>
    buckets.some(({ properties, isWhole }) => properties.name === bucket && isWhole),
  );
  if (at >= 0) return at;
  throw new CliError(EXIT.checkFailed, `no backup of the chain has all keys of bucket '${bucket}'`);
}
