import { existsSync } from "node:fs";
import { hasCode } from "../../core/errors.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { removeOnExit } from "../backup/remove-on-exit.ts";
import { CliError, EXIT, Interrupted } from "../exit-code.ts";
import { errorLine } from "../output/output.ts";
import { openSink, PART_SUFFIX } from "../rows/sink.ts";
import { bucketsText, forEachBucket, type MirrorContext } from "./context.ts";
import type { ComparedPage, Difference } from "./mirror-client.ts";
import { savedKindOf, savedLine, KINDS, type SavedKind } from "./saved-key.ts";
import { reportSplits } from "./split-transactions.ts";
import { isCopying, waitForCopy } from "./wait.ts";

/** How long a reseed without `--yes` compares keys before it reports what it has found so far. */
const PREVIEW_MS = 10_000;

type Counts = Record<SavedKind, number>;
type Save = (kind: SavedKind, difference: Difference) => Promise<void>;

interface Reseeded extends MirrorStatus {
  /** The keys in the file; null if the copy was already in progress. */
  readonly saved: Readonly<Counts> | null;
}

interface Frozen {
  readonly status: MirrorStatus;
  readonly saved: Counts;
  /** The keys that have a value at either site. */
  compared: number;
}

/** With `--all`, a site's healthy mirrors are left alone. */
export function needsReseed(status: MirrorStatus): boolean {
  const { restoredSite, role, state } = status;
  // This site has the only copy of the later writes.
  if (restoredSite === "peer") return false;
  return state === "diverged" || (state === "detached" && role !== "source") || isCopying(status);
}

/** Invariant: no bucket's reseed starts before everything that any of them could lose is in the file, and synced. */
export async function reseed(
  context: MirrorContext,
  { save: file, wait }: { readonly save: string; readonly wait?: boolean },
): Promise<readonly Reseeded[]> {
  const { buckets, client, output } = context;
  if (file === "-" || file === "")
    throw new CliError(EXIT.usage, "--save needs the path of a new file");
  const before = await client.statuses(buckets);
  // A copy that is stuck can be restarted with a new file.
  const running = before.filter(
    (status) => isCopying(status) && (status.problem === null || existsSync(file)),
  );
  if (running.length > 0)
    await output.note(
      `a copy of ${bucketsText(running.map(({ bucket }) => bucket))} is already in progress, so nothing of it is written to '${file}'`,
    );
  const due = before.filter((status) => !running.includes(status));
  const dueContext = { ...context, buckets: due.map(({ bucket }) => bucket) };
  for (const status of due) checkAbsent(file, status);
  const frozen =
    due.length === 0 ? new Map<string, Frozen>() : await freezeAndSave(dueContext, file);
  const started = await forEachBucket(
    context,
    async (bucket) => {
      const revision = frozen.get(bucket)?.status.revision;
      if (revision !== undefined) return client.apply(bucket, { action: "reseed", revision });
      return running.find((status) => status.bucket === bucket) ?? client.status(bucket);
    },
    `Repeat the command with another file, and keep '${file}': it is the only copy of what the other buckets discard.`,
  );
  const statuses = wait === true ? await waitForCopy(context, started) : started;
  return statuses.map((status) => ({ ...status, saved: frozen.get(status.bucket)?.saved ?? null }));
}

/** Says what a reseed would discard. It changes nothing, so writes that are still being replicated count too. */
export async function previewReseed(context: MirrorContext): Promise<string> {
  const until = performance.now() + PREVIEW_MS;
  const found: Frozen[] = [];
  const failures: string[] = [];
  await forEachBucket(context, async (bucket) => {
    try {
      found.push(await compare(await context.client.status(bucket), context, { until }));
    } catch (error) {
      if (error instanceof Interrupted || hasCode(error, "mirror-refused")) throw error;
      failures.push(errorLine(error));
    }
  });
  if (failures.length > 0) return `what it would discard is unknown (${failures[0]})`;
  const isPartial = performance.now() >= until;
  return `it would discard ${discardedText(found)}${isPartial ? `, in the first ${PREVIEW_MS / 1_000} s of the comparison` : ""}`;
}

async function freezeAndSave(
  context: MirrorContext,
  file: string,
): Promise<ReadonlyMap<string, Frozen>> {
  const { client, output, shell } = context;
  // Opened first, so that a wrong path does not leave the buckets read-only.
  const sink = await openSink(file, shell, { isNew: true });
  using _part = removeOnExit(`${file}${PART_SUFFIX}`);
  const readOnly: string[] = [];
  const frozen = new Map<string, Frozen>();
  try {
    const statuses = await forEachBucket(context, async (bucket) => {
      const status = await client.apply(bucket, { action: "freeze" });
      readOnly.push(bucket);
      return status;
    });
    const splitsOf = await reportSplits(statuses, context);
    for (const status of statuses) {
      const { bucket } = status;
      const save: Save = (kind, difference) =>
        sink.write(savedLine(bucket, kind, difference, splitsOf(bucket, difference.keyBase64)));
      frozen.set(bucket, await compare(status, context, { save }));
      checkAbsent(file, status);
    }
    await sink.commit();
  } catch (error) {
    await sink.discard();
    if (readOnly.length > 0)
      await output.warn(
        `nothing was deleted, but this site's copy of ${bucketsText(readOnly)} stays read-only until you repeat the command`,
      );
    throw error;
  }
  const counts = KINDS.map((kind) => `${kind} ${total([...frozen.values()], [kind])}`);
  await output.note(`saved to '${file}': ${counts.join(", ")}`);
  await output.note(`the reseed discards ${discardedText([...frozen.values()])}`);
  return frozen;
}

async function compare(
  status: MirrorStatus,
  { client, output }: MirrorContext,
  { save, until = Infinity }: { save?: Save; until?: number },
): Promise<Frozen> {
  const { bucket } = status;
  const saved = {
    unreplicated: 0,
    conflict: 0,
    superseded: 0,
    "local-only": 0,
    "peer-only": 0,
    lease: 0,
  };
  const found = { status, saved, compared: 0 };
  let after: string | null = null;
  do {
    const page: ComparedPage = await client.compare(bucket, after);
    found.compared += page.compared;
    for (const difference of page.differences) {
      const kind = savedKindOf(difference, status);
      if (kind === undefined) continue;
      saved[kind] += 1;
      await save?.(kind, difference);
    }
    after = page.next;
  } while (after !== null && performance.now() < until);
  if (status.unmergeable === true)
    await output.warn(
      `'${bucket}' has detached, so the peer cannot merge this site's changes. After the reseed, run 'kv mirror reapply' there with the saved file, and review its ${saved.conflict} conflict and ${saved["peer-only"]} peer-only keys: those that were deleted here come back`,
    );
  return found;
}

function discardedText(found: readonly Frozen[]): string {
  const compared = found.reduce((sum, each) => sum + each.compared, 0);
  const lacking = total(found, ["unreplicated", "conflict", "local-only"]);
  return `this site's version of ${lacking} of ${compared} keys, which the peer does not have`;
}

function total(found: readonly Frozen[], kinds: readonly SavedKind[]): number {
  return found.flatMap(({ saved }) => kinds.map((kind) => saved[kind])).reduce((a, b) => a + b, 0);
}

function checkAbsent(file: string, { state }: MirrorStatus): void {
  if (!existsSync(file)) return;
  const advice = `The mirror is ${state}. If it still needs a reseed, choose another name with --save, and keep both files: the new one will lack the buckets that are already being copied.`;
  throw new CliError(EXIT.usage, `'${file}' already exists, and is not replaced`, advice);
}
