import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import type { QuorumChoice } from "../../client/calls/call-options.ts";
import { contentsOf, type ReadResult, isSame } from "../../client/responses/reading.ts";
import type { FeedStatus } from "../../client/updating/feed-status.ts";
import { KvError } from "../../core/errors.ts";
import { CliError, EXIT, isTransient } from "../exit-code.ts";
import { openClient } from "../open-client.ts";
import { keyFields, keyName } from "../output/json-bytes.ts";
import { addKeyArgument, addReadQuorum, keyOf } from "../key-options.ts";
import {
  watchChanges,
  type WatchChangesFlags,
  type WatchChangesModules,
} from "../listing/watch-changes.ts";
import { statusNotes } from "../listing/status-notes.ts";
import type { KvCommand } from "../kv-command.ts";
import { mergedJson } from "../output/merged-json.ts";
import type { Output } from "../output/output.ts";
import { readingJson } from "../output/reading-json.ts";
import type { Shell } from "../shell.ts";

const LINE_FEED = 10;
const PAUSE_MS = 1_000;

interface WatchFlags extends WatchChangesFlags {
  readonly r?: QuorumChoice;
}

export function addWatch(program: KvCommand, shell: Shell): void {
  const command = program
    .command("watch")
    .summary("print the value of a key, or of many, whenever it changes")
    .description(
      "Prints the value of a key whenever it changes, until interrupted. It may skip short-lived values.\n\n" +
        "Without KEY it prints a bucket's keys and then its change feed, which must be on. -o jsonl includes the " +
        "cursors for --since.\n\n" +
        "Notes on stderr say when it has caught up, has fallen behind, lacks some partitions or is retrying.",
    );
  addReadQuorum(addKeyArgument(command, "[KEY]"))
    .option("--prefix <TEXT>", "without KEY: only keys that begin with this text")
    .option(
      "--since <CURSOR>",
      "without KEY: resume from this cursor; 'now' skips the existing keys",
    )
    .option("--no-values", "without KEY: print only which keys have changed")
    .examples(
      "kv watch greeting",
      "kv watch job-7 -b locks -o jsonl     # who has the lock, and when it is free",
      "kv watch --prefix user/ -o jsonl     # after kv bucket set default --changes on",
    );
  command.run(async (output, text: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<WatchFlags>();
    checkChoice(text, flags);
    using readEnd = shell.openReadEnd();
    const signal = AbortSignal.any([shell.signal, readEnd]);
    await using client = await openClient(flags);
    const modules = { client, output, signal };
    try {
      await (text === undefined ? watchChanges(flags, modules) : watchKey(text, flags, modules));
    } catch (error) {
      if (!readEnd.aborted) throw error;
    }
    return EXIT.ok;
  });
}

/** @throws CliError for an option that has no effect here */
function checkChoice(key: string | undefined, { r, prefix, since, values }: WatchFlags): void {
  if (key === undefined) {
    if (r === undefined) return;
    throw new CliError(EXIT.usage, "-r requires a single KEY");
  }
  const ineffective = [
    ...(prefix === undefined ? [] : ["--prefix"]),
    ...(since === undefined ? [] : ["--since"]),
    ...(values ? [] : ["--no-values"]),
  ];
  if (ineffective.length > 0)
    throw new CliError(
      EXIT.usage,
      `${ineffective.join(", ")} cannot be used when watching a single KEY`,
    );
}

async function watchKey(
  text: string,
  { bucket, keyEncoding, r, timeout: timeoutMs }: WatchFlags,
  { client, output, signal }: WatchChangesModules,
): Promise<void> {
  const key = keyOf(text, keyEncoding);
  const onStatus = statusNotes(output, { notesStart: false });
  const watch = () => client.watch(key, { bucket, r, timeoutMs, signal, onStatus });
  for await (const reading of withRetries(watch, { onStatus, signal })) {
    if (output.forPrograms) {
      const state = { bucket, ...keyFields(key), ...readingJson(reading) };
      await output.piece(`${JSON.stringify(state)}\n`);
    } else await print(reading, keyName(key), output);
  }
}

/** Restarts the watch after a transient failure. A failure before the first reading, or a permanent one, is thrown. */
async function* withRetries(
  watch: () => AsyncIterable<ReadResult>,
  {
    onStatus,
    signal,
  }: { readonly onStatus: (status: FeedStatus) => void; readonly signal: AbortSignal },
): AsyncGenerator<ReadResult, void> {
  let last: ReadResult | undefined;
  for (;;) {
    try {
      for await (const reading of watch()) {
        // The first reading after a restart usually repeats the last one.
        if (last === undefined || !isSame(reading, last)) yield reading;
        last = reading;
      }
      return;
    } catch (error) {
      const isRetried = last !== undefined && !signal.aborted && isTransient(error);
      if (!isRetried || !(error instanceof KvError)) throw error;
      onStatus({ state: "retrying", error });
    }
    await sleep(PAUSE_MS, undefined, { signal });
  }
}

async function print(reading: ReadResult, name: string, output: Output): Promise<void> {
  if (reading.kind === "absent") return output.note(`${name} has no value`);
  const merged = mergedJson(reading);
  if (merged !== undefined) return output.piece(`${JSON.stringify(merged)}\n`);
  if (reading.kind === "siblings")
    await output.note(`${name} has ${reading.siblings.length} siblings`);
  for (const { value } of contentsOf(reading)) {
    await output.piece(value);
    if (value.at(-1) !== LINE_FEED) await output.piece("\n");
  }
}
