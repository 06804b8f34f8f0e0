import type { SequencerRequest, SequencerResponse } from "../../core/messages/sequencer.ts";
import { gather, type OnGroupResponse, type OnResponse } from "../../core/response.ts";
import type { Clock, Instant, Timer } from "../../ports/clock.ts";
import type { Sequencer } from "../../ports/sequencer.ts";
import type { Span } from "../../ports/tracing.ts";

/**
 * After this share of its time, a group responds without its unfinished writes, so that they cannot fail the others.
 */
const RESPONSE_TIME_SHARE = 7 / 8;
/**
 * The steps of a group belong to different clients, so a slow key must not hold up the rest. Once half have ended, the
 * others get this multiple of the time so far. They then run on, but are reported as `locked`, and so repeated alone.
 */
const STRAGGLER_FACTOR = 3;
const STRAGGLER_MS_MIN = 100;

interface SequencedGroup {
  readonly requests: readonly SequencerRequest[];
  readonly deadline: Instant;
  /** Only the first write is traced. */
  readonly span: Span | undefined;
}

/**
 * Runs the writes of a batch, or the steps, that a coordinator has forwarded to this node in one message. Each is sequenced like a
 * single write, and the responses go back together, in the order of the requests.
 */
export function sequenceEach(
  sequencer: Pick<Sequencer, "sequence">,
  { requests, deadline, span }: SequencedGroup,
  clock: Clock,
  onResponse: OnGroupResponse<SequencerResponse>,
): void {
  /** The callbacks of the writes that have not responded yet, by the index of their request. */
  const unfinished: (OnResponse<SequencerResponse> | undefined)[] = [];
  const begunAt = clock.now();
  let untilHalf = requests[0]?.step === undefined ? Infinity : Math.ceil(requests.length / 2);
  let stragglers: Timer | undefined;
  const leaveStragglers = (): void => {
    for (const onKey of unfinished.splice(0)) onKey?.({ kind: "ok", value: { kind: "locked" } });
  };
  const timer = clock.after((deadline - begunAt) * RESPONSE_TIME_SHARE, () => {
    for (const onKey of unfinished.splice(0)) onKey?.({ kind: "unknown", reason: "deadline" });
  });
  gather<SequencerRequest, SequencerResponse>(
    requests,
    (request, onKey) => {
      const at = unfinished.push(onKey) - 1;
      const onEnd: OnResponse<SequencerResponse> = (response) => {
        // The timer has responded for this write already.
        if (unfinished[at] === undefined) return;
        unfinished[at] = undefined;
        if (--untilHalf === 0) {
          const waitMs = Math.max(STRAGGLER_MS_MIN, STRAGGLER_FACTOR * (clock.now() - begunAt));
          stragglers = clock.after(waitMs, leaveStragglers);
        }
        onKey(response);
      };
      const batch = request.step === undefined ? requests : undefined;
      sequencer.sequence(request, deadline, onEnd, at === 0 ? span : undefined, batch);
    },
    (response) => {
      timer.cancel();
      stragglers?.cancel();
      onResponse(response);
    },
  );
}
