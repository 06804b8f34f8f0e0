import type { NodeId } from "../../core/ids.ts";
import type { GroupResponse, OnGroupResponse, ReplicaResponse } from "../../core/response.ts";
import type { Instant, Timer } from "../../ports/clock.ts";
import type { PeerHandler } from "../../ports/peer-handler.ts";
import type { Span } from "../../ports/tracing.ts";
import type { Deadline } from "./deadline.ts";
import { ReplicaSelector, type ReplicaOrder, type SentRequest } from "./replica-selector.ts";
import { roundEndOf, type Quorum, type RoundEnd, type RoundModules } from "./round.ts";
import { RoundMonitor } from "./round-monitor.ts";

/** Subgroups that have ended wait for the others for at most this share of the remaining time. */
const LINGER_SHARE = 0.25;
/** After this share of its timeout, a round splits its messages even if the hedging budget is exhausted. */
const FREE_SPLIT_SHARE = 0.5;

/** The quorum of the keys that share a replica set. It is given the responses for its own items only. */
export interface SubgroupQuorum<I, T> extends ReplicaOrder, Quorum<readonly ReplicaResponse<T>[]> {
  readonly items: readonly I[];
  /** The items for this replica, if they can differ from `items`. Called just before they are sent. */
  sendTo?(node: NodeId): readonly I[];
  /** The undecided items of this replica's message. Required for `splitsOverdue`. */
  split?(node: NodeId): readonly SplitItem<I, T>[];
}

export interface SplitItem<I, T> {
  readonly item: I;
  /** Takes the response to a message with only this item. */
  add(response: GroupResponse<T>, now: Instant): void;
}

export interface EndedSubgroup<Q> {
  readonly quorum: Q;
  readonly end: RoundEnd;
  readonly selector: ReplicaSelector;
}

interface GroupRoundPlan<I, T, Q> {
  readonly name: "read" | "timestamp" | "write" | "forward" | "promise" | "accept";
  readonly quorums: readonly (Q & SubgroupQuorum<I, T>)[];
  readonly deadline: Deadline;
  /** How long subgroups that have ended may wait for the others. */
  readonly lingerMs?: number;
  /** Whether the items of long overdue messages are requested again, each in its own message. */
  readonly splitsOverdue?: boolean;
  readonly send: Send<I, T>;
  /**
   * Requests only digests. If set, a subgroup uses `send` for its first replica, and this for its other initial
   * requests, so that the values travel only once. Hedged and fallback requests always use `send`.
   */
  readonly sendDigest?: Send<I, T> | undefined;
  /** Gets each subgroup once: all of them in one call, unless some are much slower than others. */
  readonly onEnded: (ended: readonly EndedSubgroup<Q>[]) => Promise<void> | void;
}

export type Send<I, T> = (
  replica: PeerHandler,
  items: readonly I[],
  onResponse: OnGroupResponse<T>,
  span: Span | undefined,
  node: NodeId,
) => void;

interface SubgroupState<Q> {
  readonly quorum: Q;
  readonly selector: ReplicaSelector;
  hasEnded: boolean;
}

interface Message<Q> {
  readonly request: SentRequest;
  readonly subgroups: SubgroupState<Q>[];
}

/**
 * Sends a request to the replicas of many keys, as in a batch, and waits for their quorums. The keys that have the same
 * replicas form a subgroup. Each subgroup has a selector, which decides whom to contact, and a quorum, which judges the
 * responses. But the requests of all subgroups for one node travel in one message. `I` is what is sent for a key, `T` a
 * replica's response for it, and `Q` the quorum of a subgroup.
 *
 * Subgroups put their requests into an outbox per node (`#enqueue`), and `#flush` sends each outbox as one message.
 * `#receive` splits the response among the subgroups. `#finish` collects those that have ended, and `run` passes them
 * to `onEnded`. They linger for the others first, so that the caller's next round can share its messages too.
 */
export class GroupRound<I, T, Q extends SubgroupQuorum<I, T>> {
  readonly #plan: GroupRoundPlan<I, T, Q>;
  readonly #modules: RoundModules;
  readonly #monitor: RoundMonitor;
  readonly #subgroups: readonly SubgroupState<Q>[];
  readonly #outbox = new Map<NodeId, Message<Q>>();
  readonly #digestOutbox = new Map<NodeId, Message<Q>>();
  readonly #sent: SentRequest[] = [];
  #isFlushing = false;
  #maySplit: boolean;
  #hasUsedBudget = false;
  /** The number of subgroups that have not ended. */
  #pending: number;
  /** The round's outcome for `RoundMonitor`: `met`, or else that of the last subgroup that failed. */
  #outcome: RoundEnd = "met";
  /** Not yet passed to `onEnded`. */
  #ended: EndedSubgroup<Q>[] = [];
  #lingerTimer: Timer | undefined;
  /** Resumes the loop in `run`, which passes `#ended` to `onEnded`. */
  #wake: (() => void) | undefined;

  constructor(plan: GroupRoundPlan<I, T, Q>, modules: RoundModules) {
    this.#plan = plan;
    this.#modules = modules;
    this.#monitor = new RoundMonitor(plan, modules);
    this.#subgroups = plan.quorums.map((quorum) => ({
      quorum,
      selector: new ReplicaSelector(quorum),
      hasEnded: false,
    }));
    this.#pending = plan.quorums.length;
    this.#maySplit = plan.splitsOverdue === true;
  }

  /** Settles when all subgroups have ended and every call of `onEnded` has settled. */
  async run(): Promise<void> {
    if (this.#pending === 0) return;
    const { deadline, onEnded } = this.#plan;
    const { clock } = this.#modules;
    const errors: unknown[] = [];
    const handle = async (ended: readonly EndedSubgroup<Q>[]): Promise<void> => {
      try {
        await onEnded(ended);
      } catch (error) {
        errors.push(error);
      }
    };
    // Expire `soon`, not at once: after a stall of this process, responses that arrived in time may still be unread.
    const unsubscribe = deadline.subscribe(() => clock.soon(() => this.#expire()));
    this.#start(clock.now());
    const handlers: Promise<void>[] = [];
    while (this.#pending > 0 || this.#ended.length > 0) {
      // Woken when the last subgroup ends, or when those that have ended have waited long enough for the others.
      if (this.#pending > 0) await new Promise<void>((resolve) => (this.#wake = resolve));
      this.#lingerTimer?.cancel();
      this.#lingerTimer = undefined;
      handlers.push(handle(this.#ended.splice(0)));
    }
    unsubscribe();
    for (const handler of handlers) await handler;
    if (errors.length > 0) throw errors[0];
  }

  /** The requests so far for this subgroup. */
  requestsOf(quorum: Q): readonly SentRequest[] {
    return this.#subgroups.find((each) => each.quorum === quorum)?.selector.requests ?? [];
  }

  #start(now: Instant): void {
    const { deadline, name, quorums } = this.#plan;
    this.#monitor.begin(now);
    if (deadline.passed) return this.#expire();
    for (const subgroup of this.#subgroups) this.#enqueueRequired(subgroup, now);
    // These two have no replica left to hedge with: a write goes to all, and a forwarded write to one chosen node.
    if (name !== "write" && name !== "forward") {
      // Hedged requests are limited by a budget, to which each round adds. More messages mean more slow ones, so if one
      // key starts with 2 requests (`first`), a round of 6 messages adds as much as 3 single-key rounds.
      const messages = this.#outbox.size + this.#digestOutbox.size;
      this.#modules.hedging.addRoundToBudget(messages / (quorums[0]?.first ?? 1));
      this.#monitor.watch((at, isLongOverdue) => this.#onOverdue(at, isLongOverdue));
    }
    this.#flush();
  }

  #expire(): void {
    const now = this.#modules.clock.now();
    for (const subgroup of this.#subgroups) {
      if (!subgroup.hasEnded) this.#finish(subgroup, "deadline", now);
    }
  }

  /**
   * Sends hedged requests. Those of one moment count as one in the budget, because they usually replace one message.
   *
   * @param isLongOverdue whether the longest hedging delay has passed
   * @returns whether a hedged request or a split may still follow
   */
  #onOverdue(now: Instant, isLongOverdue: boolean): boolean {
    const { hedging, replicas } = this.#modules;
    let isAllowed: boolean | undefined;
    const takeHedge = (): boolean => (isAllowed ??= this.#monitor.takeHedge());
    for (const subgroup of this.#subgroups) {
      if (isLongOverdue && !subgroup.hasEnded) {
        // Some quorums prefer more responses than they need, such as a timestamp query. They now settle for fewer.
        subgroup.quorum.noteLongDelay?.();
        this.#decide(subgroup, now);
      }
      if (subgroup.hasEnded) continue;
      for (const request of subgroup.selector.hedges(now, takeHedge, hedging, replicas)) {
        this.#enqueue(subgroup, request);
      }
    }
    this.#flush();
    this.#hasUsedBudget ||= isAllowed === true;
    if (isLongOverdue && this.#maySplit && this.#pending > 0) {
      // Overload or distance makes every round overdue, and splitting them all would multiply the load.
      const { at, begunAt } = this.#plan.deadline;
      const isUrgent = now - begunAt >= (at - begunAt) * FREE_SPLIT_SHARE;
      if (isUrgent || this.#hasUsedBudget || takeHedge()) this.#split();
    }
    return this.#subgroups.some(
      ({ hasEnded, selector }) => !hasEnded && (this.#maySplit || selector.next !== undefined),
    );
  }

  /**
   * A replica responds only when it has read every key of a message, so one slow disk read delays the cached keys too.
   * The original messages still count: they are ahead if the delay is in the network.
   */
  #split(): void {
    const { clock, replicas } = this.#modules;
    this.#maySplit = false;
    for (const subgroup of this.#subgroups) {
      for (const { node, tookMs, failure } of subgroup.selector.requests) {
        if (subgroup.hasEnded || tookMs !== undefined || failure !== undefined) continue;
        for (const part of subgroup.quorum.split?.(node) ?? []) {
          const onResponse: OnGroupResponse<T> = (response) => {
            if (subgroup.hasEnded) return;
            const now = clock.now();
            part.add(response, now);
            this.#decide(subgroup, now);
          };
          this.#plan.send(replicas.of(node), [part.item], onResponse, undefined, node);
        }
      }
    }
  }

  /** Queues the requests that the quorum needs: the initial ones, or a fallback for a replica that has failed. */
  #enqueueRequired(subgroup: SubgroupState<Q>, now: Instant): void {
    while (!subgroup.hasEnded) {
      const request = subgroup.selector.required(now);
      if (request === undefined) return;
      this.#enqueue(subgroup, request);
    }
  }

  #enqueue(subgroup: SubgroupState<Q>, request: SentRequest): void {
    const { requests } = subgroup.selector;
    const isDigest =
      this.#plan.sendDigest !== undefined && request.reason === "initial" && requests.length > 0;
    const outbox = isDigest ? this.#digestOutbox : this.#outbox;
    let message = outbox.get(request.node);
    if (message === undefined) {
      message = { request, subgroups: [] };
      outbox.set(request.node, message);
    }
    message.subgroups.push(subgroup);
    // A selector moves on to its next replica only once the request is appended here. All subgroups of a message get
    // the first one's request object, so that each selector sees the response or failure.
    requests.push(message.request);
  }

  /** A message may fail synchronously, and its fallback requests then join the messages that are still to be sent. */
  #flush(): void {
    if (this.#isFlushing) return;
    const { send, sendDigest = send } = this.#plan;
    this.#isFlushing = true;
    while (this.#outbox.size + this.#digestOutbox.size > 0) {
      const isDigest = this.#outbox.size === 0;
      const outbox = isDigest ? this.#digestOutbox : this.#outbox;
      for (const [node, message] of outbox) {
        outbox.delete(node);
        this.#send(message, isDigest ? sendDigest : send);
      }
    }
    this.#isFlushing = false;
  }

  #send({ request, subgroups: queued }: Message<Q>, send: Send<I, T>): void {
    // An earlier message of this flush may have failed synchronously, so that a subgroup has ended or its quorum has
    // given up (`wantsMore`). It must then send no more: the client may be told that its write was not applied.
    const subgroups = queued.filter(
      ({ hasEnded, quorum }) => !hasEnded && quorum.wantsMore?.() !== false,
    );
    const items: I[] = [];
    const endOffsets: number[] = [];
    for (const { quorum } of subgroups) {
      // Neither call sends anything: the first only notifies the quorum, and the second only returns its items.
      quorum.send?.();
      for (const item of quorum.sendTo?.(request.node) ?? quorum.items) items.push(item);
      endOffsets.push(items.length);
    }
    if (items.length === 0) return;
    this.#sent.push(request);
    this.#monitor.sending(request);
    const replica = this.#modules.replicas.of(request.node);
    send(
      replica,
      items,
      (response) => this.#receive({ request, subgroups }, endOffsets, response),
      request.span,
      request.node,
    );
  }

  /** @param endOffsets where each subgroup's items end in the message */
  #receive(
    { request, subgroups }: Message<Q>,
    endOffsets: readonly number[],
    response: GroupResponse<T>,
  ): void {
    const now = this.#modules.clock.now();
    this.#monitor.received(request, response, now);
    for (const [at, subgroup] of subgroups.entries()) {
      if (subgroup.hasEnded) continue;
      const subgroupResponse: GroupResponse<T> =
        response.kind === "ok"
          ? { kind: "ok", value: response.value.slice(endOffsets[at - 1] ?? 0, endOffsets[at]) }
          : response;
      subgroup.quorum.add(request.node, subgroupResponse, now);
      this.#decide(subgroup, now);
      if (response.kind !== "ok") this.#enqueueRequired(subgroup, now);
    }
    this.#flush();
  }

  #decide(subgroup: SubgroupState<Q>, now: Instant): void {
    const end = roundEndOf(this.#plan.name, subgroup.quorum.verdict(), this.#plan.deadline, now);
    if (end !== undefined) this.#finish(subgroup, end, now);
  }

  #finish(subgroup: SubgroupState<Q>, end: RoundEnd, now: Instant): void {
    const { clock, hedging } = this.#modules;
    const { quorum, selector } = subgroup;
    subgroup.hasEnded = true;
    this.#ended.push({ quorum, end, selector });
    if (end !== "met") this.#outcome = end;
    this.#pending -= 1;
    if (this.#pending === 0) {
      this.#monitor.end(this.#outcome, this.#sent, now);
      this.#wake?.();
    } else if (this.#lingerTimer === undefined) {
      const shareMs = Math.max(0, this.#plan.deadline.at - now) * LINGER_SHARE;
      // Twice the hedging delay leaves time for the response to a hedged request.
      const lingerMs = Math.min(this.#plan.lingerMs ?? 2 * hedging.delayMsMax, shareMs);
      this.#lingerTimer = clock.after(lingerMs, () => this.#wake?.());
    }
  }
}
