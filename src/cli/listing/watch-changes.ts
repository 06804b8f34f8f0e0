import { setTimeout as sleep } from "node:timers/promises";
import type { Change, ChangedValue, KvClient } from "../../client/client.ts";
import { fetchPersistently, type FetchPage } from "../../client/updating/feed-pages.ts";
import { subscribe, type ChangeEvent } from "../../client/updating/subscribe.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { isTransient } from "../exit-code.ts";
import { keyOf, type KeyFlags } from "../key-options.ts";
import { keyFields } from "../output/json-bytes.ts";
import type { Output } from "../output/output.ts";
import { readingJson } from "../output/reading-json.ts";
import { PlainNames } from "./plain-names.ts";
import { PlainValues } from "./plain-values.ts";
import { statusNotes } from "./status-notes.ts";

const PAUSE_MS = 1_000;

export interface WatchChangesFlags extends KeyFlags {
  readonly prefix?: string;
  readonly since?: string;
  /** false: only the keys are printed. */
  readonly values: boolean;
}

export interface WatchChangesModules {
  readonly client: KvClient;
  readonly output: Output;
  readonly signal: AbortSignal;
}

/** Prints a bucket's change feed, one change per line, until the signal aborts. */
export async function watchChanges(
  flags: WatchChangesFlags,
  modules: WatchChangesModules,
): Promise<never> {
  const { bucket, keyEncoding, since } = flags;
  const { output } = modules;
  const prefix = keyOf(flags.prefix ?? "", keyEncoding);
  const [names, values] = [new PlainNames(), new PlainValues()];
  let cursor = since;
  let isPrinted = false;
  const fetchPage = withRetries(flags, modules);
  const onStatus = statusNotes(output, { notesStart: true });
  const pageOf: FetchPage<Change | ChangedValue> = async (request) => {
    const page = await fetchPage(request);
    if (page.changes.length === 0) ({ cursor } = page);
    return page;
  };
  try {
    for await (const change of subscribe(
      { prefix, since, values: flags.values, onStatus },
      pageOf,
    )) {
      const line = output.forPrograms
        ? JSON.stringify({ bucket, ...changeJson(change), cursor: change.cursor ?? null })
        : `${names.of(change.key)}${plain(change, values)}`;
      await output.piece(`${line}\n`);
      ({ cursor } = change);
      isPrinted ||= output.forPrograms && cursor !== undefined;
    }
    throw new Error("changes have no end");
  } catch (error) {
    // The nodes would reject this cursor again, so it is not offered.
    if (hasCode(error, "cursor-too-old", "cursor-invalid", "changes-off")) cursor = undefined;
    throw error;
  } finally {
    await names.report(output);
    await values.report(output);
    if (!isPrinted && cursor !== undefined && cursor !== since) {
      await output.note(`to resume from here, add --since ${cursor}`);
    }
  }
}

/** Fetches pages, retrying transient failures. A failure of the first request, or a permanent one, is thrown. */
function withRetries(
  { bucket, timeout: timeoutMs }: WatchChangesFlags,
  { client, signal }: WatchChangesModules,
): FetchPage<Change | ChangedValue> {
  let hasBegun = false;
  return async (request) => {
    if (!hasBegun) {
      hasBegun = true;
      // Retrying this one without end would hide that no node is running.
      return client.changesPage(bucket, { ...request.query, timeoutMs, signal });
    }
    for (;;) {
      try {
        return await fetchPersistently(client, bucket, request, signal);
      } catch (error) {
        if (signal.aborted || !(error instanceof KvError) || !isTransient(error)) throw error;
        request.onRetry(error);
      }
      await sleep(PAUSE_MS, undefined, { signal });
    }
  };
}

function changeJson(change: ChangeEvent<Change | ChangedValue>): object {
  const { key, etag = null, writeId = null, lastModified = null, deleted, expired } = change;
  return {
    ...keyFields(typeof key === "string" ? utf8(key) : key),
    ...("kind" in change && readingJson(change)),
    // Only a read of the key returns a causal context.
    context: undefined,
    etag,
    writeId,
    lastModified,
    deleted,
    expired,
  };
}

/** The part of a line after the key. */
function plain(change: Change | ChangedValue, values: PlainValues): string {
  if (change.deleted) return "\t(deleted)";
  if (change.expired) return "\t(expired)";
  return "kind" in change && change.kind !== "absent" ? `\t${values.of(change)}` : "";
}
