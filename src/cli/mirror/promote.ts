import { DEFAULT_BUCKET } from "../../core/buckets/bucket.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { excessiveOffsetMs, promotionRiskText } from "../../core/mirror/clock-offset.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { unmirroredNotes, unmirroredOf } from "../../health/convergence/mirrors.ts";
import { fullBucketNotes, fullBuckets } from "../../health/limits/restrictions.ts";
import { CliError, EXIT, exitCodeOf, isTransient } from "../exit-code.ts";
import { withConsequence } from "../interrupted-change.ts";
import { errorLine } from "../output/output.ts";
import type { MirrorContext } from "./context.ts";
import type { MirrorClient } from "./mirror-client.ts";
import { isAfter, waitFor } from "./wait.ts";

const CANCELLED = "The promotion is cancelled. The source accepts writes as soon as it sees that.";
const ALREADY_SOURCE = "nothing to promote: this site already accepts the writes";
const SPLIT_BRAIN =
  "A forced promotion cannot stop a source that is merely partitioned: until that site can reach this one, both " +
  "accept writes and may grant the same lock. Stop that site or its clients.";

/**
 * An unfinished promotion leaves both sites read-only, so it is cancelled however the wait ends. If `kv` is killed, the
 * nodes finish it, and the same command waits for that.
 */
export async function promote(
  context: MirrorContext,
  local: readonly string[] = [],
): Promise<readonly MirrorStatus[]> {
  const { buckets, selection } = context;
  if (selection === "--all") {
    const { mirrors } = await context.client.list();
    const atSources = await bucketsAtSources(context.client, mirrors);
    checkNoneLeftBehind(unmirroredOf(atSources, mirrors), local);
    await warnOfSite(context, { mirrors, atSources, local });
  }
  // An aborted request could take effect after its cancellation.
  const client = context.client.uninterruptible();
  let hasStarted = false;
  try {
    const started = await client.applyTogether(buckets, { action: "promote" });
    hasStarted = true;
    if (started.every(({ writable }) => writable)) await context.output.note(ALREADY_SOURCE);
    const statuses = await waitFor(context, {
      what: "the promotion",
      isReached: (now) => isAfter(now, started) && now.state !== "promoting",
    });
    const ended = statuses.find(({ writable }) => !writable);
    if (ended === undefined) return statuses;
    throw new CliError(
      EXIT.conflict,
      `the promotion was ended elsewhere; the mirror of '${ended.bucket}' is ${ended.state}`,
    );
  } catch (error) {
    if (hasCode(error, "mirror-peer-failed") && error.outcome === "not-applied") {
      const advice =
        "A planned promotion needs the source, so remove that cause and repeat it. Only if that site is lost, add --force, which can lose its latest writes.";
      throw new CliError(EXIT.unavailable, errorLine(error), advice);
    }
    if (!hasStarted && exitCodeOf(error) !== EXIT.unknown) throw error;
    const statuses = await client
      .applyTogether(buckets, { action: "cancel-promotion" })
      .catch((cause: unknown) => {
        throw new CliError(
          EXIT.unknown,
          `the promotion could not be cancelled, so both sites may be read-only: ${messageOf(cause)}`,
          `Run \`kv mirror promote ${selection} --cancel\`.`,
        );
      });
    if (statuses.every(({ writable }) => writable)) return statuses;
    // Without a response, the first request may still take effect.
    if (!hasStarted) throw error;
    if (isTransient(error)) throw new CliError(EXIT.unavailable, messageOf(error), CANCELLED);
    throw withConsequence(error, CANCELLED);
  }
}

export async function cancelPromotion({
  buckets,
  client,
}: MirrorContext): Promise<readonly MirrorStatus[]> {
  const statuses = await client.applyTogether(buckets, { action: "cancel-promotion" });
  if (statuses.some(({ role }) => role !== "source")) return statuses;
  const advice = "To move the source, run `kv mirror promote` at the other site.";
  throw new CliError(
    EXIT.conflict,
    "there is no promotion to cancel: this site is the source",
    advice,
  );
}

export async function forcePromotion(
  context: MirrorContext,
  isConfirmed: boolean,
): Promise<readonly MirrorStatus[]> {
  const { buckets, client, output, selection } = context;
  if (selection === "--all") await warnOfSite(context, await client.list());
  // The promotion starts an epoch, which has no clock offset until the peer responds.
  const before = await client.statuses(buckets);
  const offsetMs = before.map(excessiveOffsetMs).find((ms) => ms !== undefined);
  const skew =
    offsetMs === undefined ? "" : ` At the last contact, ${promotionRiskText(offsetMs)}.`;
  if (!isConfirmed)
    throw new CliError(
      EXIT.usage,
      riskText(before) + skew + (await splitText(context)),
      "To confirm, add --yes.",
    );
  const statuses = await client.applyTogether(buckets, { action: "promote", force: true });
  // The others are sources whose peer follows them, or that no peer has followed yet.
  const forced = statuses.filter(({ state, epoch }) => state === "waiting" && epoch > 0);
  if (forced.length === 0) {
    await output.note(ALREADY_SOURCE);
    return statuses;
  }
  await output.warn(riskText(forced) + skew + (await splitText(context)));
  await output.note(
    `when the other site is back, run there: kv mirror reseed ${selection} --save FILE --yes\n` +
      `if it has lost its data, run there instead: kv mirror add ${selection} --from URLS`,
  );
  return statuses;
}

/**
 * The buckets that accept writes at the sites from which a promotion would take over. A site that does not respond has
 * none, because the promotion itself reports that.
 */
async function bucketsAtSources(
  client: MirrorClient,
  mirrors: readonly MirrorStatus[],
): Promise<readonly string[]> {
  const waiting = mirrors.filter(({ role, state }) => role === "target" && state !== "promoting");
  const sites = new Map(waiting.map(({ peerUrls }) => [peerUrls.join(), peerUrls]));
  const lists = sites.values().map((urls) => client.peerBuckets(urls).catch(() => []));
  const writable = (await Promise.all(lists)).flat().filter(({ role }) => role !== "target");
  return [...new Set(writable.map(({ bucket }) => bucket))];
}

/**
 * A bucket that was created after `kv mirror add --all` has no mirror, so clients that move here would not find its keys.
 * `default` is older than every mirror: if it has none, that was a choice.
 */
function checkNoneLeftBehind(unmirrored: readonly string[], local: readonly string[]): void {
  const names = unmirrored.filter((name) => name !== DEFAULT_BUCKET && !local.includes(name));
  if (names.length === 0) return;
  throw new CliError(
    EXIT.conflict,
    `nothing was promoted, because the source has buckets without a mirror, whose keys would be missing here: ${names.join(", ")}`,
    `Run \`kv mirror add ${names.join(" ")}\` with --to at the source, and with --from and --wait here. ` +
      `If they belong to that site alone, add --local ${[...local, ...names].join(",")}.`,
  );
}

interface Site {
  readonly mirrors: readonly MirrorStatus[];
  readonly atSources?: readonly string[];
  /** The buckets that have no mirror on purpose. */
  readonly local?: readonly string[];
}

/** Names what the application will lack here. A failover may be urgent, so no failure of these checks stops it. */
async function warnOfSite(
  { client, output }: MirrorContext,
  { mirrors, atSources = [], local = [] }: Site,
): Promise<void> {
  const [here, usage] = await Promise.all([client.bucketNames().catch(() => []), client.usage()]);
  const names = [...new Set([...here, ...atSources]).difference(new Set(local))];
  for (const note of [...unmirroredNotes(names, mirrors), ...fullBucketNotes(fullBuckets(usage))])
    await output.warn(note);
}

async function splitText({ buckets, client, selection }: MirrorContext): Promise<string> {
  if (!(await client.mayBeStrong(buckets))) return "";
  return ` This site may have only part of a recent transaction. Before clients write here, list the keys at risk with \`kv mirror promote ${selection} --list-at-risk\`.`;
}

function riskText(statuses: readonly MirrorStatus[]): string {
  const oldestMs = Math.min(...statuses.map(({ completeUpToMs }) => completeUpToMs ?? -Infinity));
  const oldest = statuses.find(({ completeUpToMs }) => (completeUpToMs ?? -Infinity) === oldestMs);
  const copy = statuses.length === 1 ? "this copy" : `the oldest copy, of '${oldest?.bucket}',`;
  const loss = Number.isFinite(oldestMs)
    ? `${copy} is complete up to ${new Date(oldestMs).toISOString()}; later writes at the other site may be missing`
    : `it is unknown up to when ${copy} is complete`;
  return `${loss}. ${SPLIT_BRAIN}`;
}
