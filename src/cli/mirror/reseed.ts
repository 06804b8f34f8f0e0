import { existsSync } from "node:fs";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { removeOnExit } from "../backup/remove-on-exit.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { openSink, PART_SUFFIX } from "../rows/sink.ts";
import type { ComparedPage } from "./mirror-client.ts";
import { savedKindOf, savedLine, type SavedKind } from "./saved-key.ts";
import { isCopying, type MirrorContext } from "./wait.ts";

interface Saved {
  readonly status: MirrorStatus;
  /** The keys in the file; null if no file was written. */
  readonly saved: Readonly<Record<SavedKind, number>> | null;
}

/** Starts a reseed once everything that it could lose is on disk. */
export async function reseed(context: MirrorContext, file: string): Promise<Saved> {
  const { bucket, client, output } = context;
  if (file === "-" || file === "")
    throw new CliError(EXIT.usage, "--save needs the path of a new file");
  const before = await client.status(bucket);
  // A copy that is stuck can be restarted with a new file.
  if (isCopying(before) && (before.problem === null || existsSync(file))) {
    await output.note(`a copy is already in progress, so nothing is written to '${file}'`);
    return { status: before, saved: null };
  }
  checkAbsent(file, before);
  const { status, saved } = await freezeAndSave(context, file);
  return {
    status: await client.apply(bucket, { action: "reseed", revision: status.revision }),
    saved,
  };
}

async function freezeAndSave(
  { bucket, client, output, shell }: MirrorContext,
  file: string,
): Promise<Saved> {
  // Opened first, so that a wrong path does not leave the bucket read-only.
  const sink = await openSink(file, shell, { isNew: true });
  using _part = removeOnExit(`${file}${PART_SUFFIX}`);
  const saved = { unreplicated: 0, conflict: 0, superseded: 0, "local-only": 0, "peer-only": 0 };
  let status: MirrorStatus | undefined;
  try {
    status = await client.apply(bucket, { action: "freeze" });
    let after: string | null = null;
    do {
      const page: ComparedPage = await client.compare(bucket, after);
      for (const difference of page.differences) {
        const kind = savedKindOf(difference, status);
        if (kind === undefined) continue;
        saved[kind] += 1;
        await sink.write(savedLine(bucket, kind, difference));
      }
      after = page.next;
    } while (after !== null);
    checkAbsent(file, status);
    await sink.commit();
  } catch (error) {
    await sink.discard();
    if (status !== undefined)
      await output.warn(
        `nothing was deleted, but '${bucket}' stays read-only here until you repeat the command`,
      );
    throw error;
  }
  const counts = Object.entries(saved).map(([kind, count]) => `${kind} ${count}`);
  await output.note(`saved to '${file}': ${counts.join(", ")}`);
  return { status, saved };
}

function checkAbsent(file: string, { state }: MirrorStatus): void {
  if (!existsSync(file)) return;
  const advice = `The mirror is ${state}. If it still needs a reseed, choose another name with --save.`;
  throw new CliError(EXIT.usage, `'${file}' already exists, and is not replaced`, advice);
}
