import { hasCode, messageOf } from "../../core/errors.ts";
import type { MirrorStatus } from "../../core/mirror/status.ts";
import { CliError, EXIT, exitCodeOf, isTransient } from "../exit-code.ts";
import { withConsequence } from "../interrupted-change.ts";
import { errorLine } from "../output/output.ts";
import { waitFor, type MirrorContext } from "./wait.ts";

const CANCELLED = "The promotion is cancelled. The source accepts writes as soon as it sees that.";
const SPLIT_BRAIN =
  "A forced promotion cannot stop a source that is merely partitioned: until that site can reach this one, both " +
  "accept writes and may grant the same lock. Stop that site or its clients.";

/** An unfinished promotion leaves both sites read-only, so it is cancelled however the wait ends. */
export async function promote(context: MirrorContext): Promise<MirrorStatus> {
  const { bucket } = context;
  // An aborted request could take effect after its cancellation.
  const client = context.client.uninterruptible();
  let revision: number | undefined;
  try {
    const started = await client.apply(bucket, { action: "promote" });
    ({ revision } = started);
    const status = await waitFor(context, {
      what: "the promotion",
      isReached: (now) => now.revision >= started.revision && now.state !== "promoting",
    });
    if (status.writable) return status;
    throw new CliError(
      EXIT.conflict,
      `the promotion was ended elsewhere; the mirror is ${status.state}`,
    );
  } catch (error) {
    if (hasCode(error, "mirror-peer-failed") && error.outcome === "not-applied") {
      const advice = "A planned promotion needs the source. If that site is lost, add --force.";
      throw new CliError(EXIT.unavailable, errorLine(error), advice);
    }
    if (revision === undefined && exitCodeOf(error) !== EXIT.unknown) throw error;
    const status = await client
      .apply(bucket, { action: "cancel-promotion" })
      .catch((cause: unknown) => {
        throw new CliError(
          EXIT.unknown,
          `the promotion could not be cancelled, so both sites may be read-only: ${messageOf(cause)}`,
          `Run \`kv mirror promote ${bucket} --cancel\`.`,
        );
      });
    if (status.writable) return status;
    // Without a response, the first request may still take effect.
    if (revision === undefined) throw error;
    if (isTransient(error)) throw new CliError(EXIT.unavailable, messageOf(error), CANCELLED);
    throw withConsequence(error, CANCELLED);
  }
}

export async function cancelPromotion({ bucket, client }: MirrorContext): Promise<MirrorStatus> {
  const status = await client.apply(bucket, { action: "cancel-promotion" });
  if (status.role !== "source") return status;
  const advice = "To move the source, run `kv mirror promote` at the other site.";
  throw new CliError(
    EXIT.conflict,
    "there is no promotion to cancel: this site is the source",
    advice,
  );
}

export async function forcePromotion(
  { bucket, client, output }: MirrorContext,
  isConfirmed: boolean,
): Promise<MirrorStatus> {
  if (!isConfirmed)
    throw new CliError(EXIT.usage, riskText(await client.status(bucket)), "To confirm, add --yes.");
  const status = await client.apply(bucket, { action: "promote", force: true });
  // This site already was the source.
  if (status.state !== "waiting") return status;
  await output.warn(riskText(status));
  await output.note(
    `when the other site is back, run there: kv mirror reseed ${bucket} --save FILE --yes`,
  );
  return status;
}

function riskText({ completeUpToMs }: MirrorStatus): string {
  const loss =
    completeUpToMs === null
      ? "it is unknown up to when this copy is complete"
      : `this copy is complete up to ${new Date(completeUpToMs).toISOString()}; later writes at the other site may be missing`;
  return `${loss}. ${SPLIT_BRAIN}`;
}
