import { jsonOf } from "../../core/encoding/json-fields.ts";
import { KvError } from "../../core/errors.ts";
import {
  MIRROR_HEADER,
  mirrorCondition,
  SUPERSEDED_COPY,
  type SiteReport,
} from "../../core/mirror/site-report.ts";
import type { Endpoint } from "../endpoints/endpoints.ts";
import { probe } from "../endpoints/exchange.ts";
import { isJsonObject, refusalOf, type HttpResponse } from "../responses/response.ts";
import type { BucketSite, CallContext } from "./attempt.ts";
import { changesCluster, type Call } from "./call.ts";
import { CommonSite } from "./common-site.ts";
import { SiteChoice, type SiteView } from "./site-choice.ts";
import { clearTimeout, setTimeout } from "../timer.ts";

/** If one endpoint has not reported by then, the others are queried too. */
const HEDGE_MS = 250;

/** The interval between the checks of a site: usually, and while calls wait or fail. */
const CHECK_MS = { usual: 3_000, urgent: 250 };
/** How long a bucket's first calls wait for a site that may have the higher epoch. */
const FIRST_CHECK_MS = 1_000;
/** Waiting calls notice their timeouts and signals this often. */
const TICK_MS = 50;
/** Above this number, the buckets without a mirror are forgotten. */
const BUCKETS_MAX = 1_024;
const WITHOUT_MIRROR =
  "; site 1 may have been rebuilt, so it is not used; if it has the bucket's data, give a client its address in endpoints";
const BUCKET_TARGET = /^\/v1\/(?:kv64|kv|changes)\/([^/?]+)/;

/** What the buckets of one client share. */
interface Shared {
  readonly sites: readonly CallContext[];
  /** The sites that have missed `FIRST_CHECK_MS` and not reported since. No further bucket waits for them. */
  readonly silent: Set<CallContext>;
  waiting: number;
}

type View = { -readonly [Field in keyof SiteView]: SiteView[Field] } & {
  readonly site: CallContext;
  /** When the latest check ended; Infinity during one. */
  checkedAt: number;
  /** The other site has lost its mirror since that check. If this one had been promoted before, the calls belong here. */
  isOutdated: boolean;
};

/** With the option `sites`: finds the site of each call's bucket. Calls drive it, so an idle client has no timer. */
export class Sites {
  readonly #shared: Shared;
  readonly #buckets = new Map<string, FollowedBucket>();

  constructor(sites: readonly CallContext[]) {
    this.#shared = { sites, silent: new Set(), waiting: 0 };
  }

  /** @returns undefined if the call concerns no bucket */
  of(call: Call<unknown>): BucketSite | undefined {
    const names = [...new Set(call.keys?.map(({ bucket }) => bucket))];
    if (names.length > 1) {
      const { modules } = this.#shared.sites[0] as CallContext;
      return new CommonSite(
        names.map((name) => this.#follow(name)),
        modules,
      );
    }
    const name = call.bucket ?? names[0] ?? BUCKET_TARGET.exec(call.target)?.[1];
    if (name === undefined) return undefined;
    // A bucket can be created while the second site is down.
    if (changesCluster(call) && this.#buckets.get(name)?.hasMirror !== true)
      return new FollowedBucket(name, this.#shared, 0);
    return this.#follow(name);
  }

  #follow(name: string): BucketSite {
    let bucket = this.#buckets.get(name);
    if (bucket !== undefined) return bucket;
    if (this.#buckets.size >= BUCKETS_MAX) {
      for (const [other, { hasMirror }] of this.#buckets)
        if (!hasMirror) this.#buckets.delete(other);
    }
    bucket = new FollowedBucket(name, this.#shared);
    this.#buckets.set(name, bucket);
    return bucket;
  }
}

class FollowedBucket implements BucketSite {
  current: CallContext | undefined;
  hasMirror = false;
  readonly #name: string;
  readonly #shared: Shared;
  readonly #first: CallContext;
  readonly #views: readonly View[];
  readonly #choice = new SiteChoice();
  readonly #defaultSite: number;
  readonly #createdAt: number;
  /** As `current`, but it outlasts a refusal, so that the calls in the site's queue can stay there. */
  #latest: CallContext | undefined;
  #tick: Promise<void> | undefined;
  #wake: (() => void) | undefined;

  /** @param defaultSite gets the calls that would otherwise wait, if no site has reported a mirror */
  constructor(name: string, shared: Shared, defaultSite = -1) {
    this.#defaultSite = defaultSite;
    this.#name = name;
    this.#shared = shared;
    this.#first = shared.sites[0] as CallContext;
    this.#createdAt = this.#first.modules.now();
    const unknown = {
      report: undefined,
      problem: undefined,
      failedAt: -Infinity,
      isOutdated: false,
    };
    this.#views = shared.sites.map((site) => ({ ...unknown, site, checkedAt: -Infinity }));
  }

  poll(): void {
    this.#checkEvery(CHECK_MS.usual);
  }

  missed(): void {
    this.#checkEvery(CHECK_MS.urgent);
  }

  refused(site: CallContext): void {
    if (site !== this.current) return;
    const view = this.#views.find((each) => each.site.endpoints === site.endpoints);
    if (view?.report?.mirror !== undefined) {
      view.report = { ...view.report, mirror: { ...view.report.mirror, writable: false } };
    }
    this.current = undefined;
  }

  async wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<CallContext | KvError> {
    const { modules, limits } = this.#first;
    if (this.#shared.waiting >= limits.waitingMax) {
      const detail = `${limits.waitingMax} calls are waiting for a site that accepts writes (waitingMax)`;
      return new KvError("overloaded", detail);
    }
    const until = modules.now() + timeoutMs;
    // A short timeout must leave time to use the one site that has reported.
    const decideAt = this.#createdAt + Math.min(FIRST_CHECK_MS, timeoutMs / 2);
    this.#shared.waiting += 1;
    try {
      while (this.current === undefined) {
        signal?.throwIfAborted();
        if (modules.now() >= until) return this.#noSite();
        await (this.#tick ??= this.#nextTick());
        if (modules.now() >= decideAt) this.#stopAwaitingSites();
      }
      return this.current;
    } finally {
      this.#shared.waiting -= 1;
    }
  }

  async #nextTick(): Promise<void> {
    this.#checkEvery(CHECK_MS.urgent);
    let timer: ReturnType<typeof setTimeout> | undefined;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      timer = setTimeout(resolve, TICK_MS);
    });
    clearTimeout(timer);
    this.#tick = undefined;
  }

  #checkEvery(intervalMs: number): void {
    const dueAt = this.#first.modules.now() - intervalMs;
    for (const view of this.#views) if (view.checkedAt <= dueAt) void this.#check(view);
  }

  async #check(view: View): Promise<void> {
    view.checkedAt = Infinity;
    const result = await checkSite(view.site, this.#name);
    view.checkedAt = this.#first.modules.now();
    view.isOutdated = false;
    if (typeof result === "string") {
      view.problem = result;
      view.failedAt = view.checkedAt;
    } else {
      const [known, { mirror }] = [view.report?.mirror, result];
      // A node may respond from an older configuration.
      const isOld = known !== undefined && mirror?.id === known.id && mirror.epoch < known.epoch;
      if (!isOld) view.report = result;
      if (known !== undefined && mirror?.id !== known.id)
        for (const other of this.#views) other.isOutdated = other !== view;
      view.problem = undefined;
      this.#shared.silent.delete(view.site);
    }
    this.#decide();
  }

  #stopAwaitingSites(): void {
    if (!this.#views.some(isUnheard) || this.#views.every(({ report }) => !report)) return;
    for (const view of this.#views.filter(isUnheard)) {
      view.problem = "has not responded";
      this.#shared.silent.add(view.site);
    }
    this.#decide();
  }

  #decide(): void {
    const views = this.#views;
    const hasReport = views.some(({ report }) => report !== undefined);
    const { silent } = this.#shared;
    if (views.some((view) => isUnheard(view) && !(hasReport && silent.has(view.site)))) return;
    if (views.some(({ isOutdated }) => isOutdated)) return;
    this.hasMirror ||= views.some(
      ({ report }) => (report?.mirror ?? report?.removed) !== undefined,
    );
    const chosen = this.#choice.choose(views, this.#first.modules.now());
    const view = views[chosen ?? (this.hasMirror ? -1 : this.#defaultSite)];
    if (view === undefined) {
      this.current = undefined;
      return;
    }
    const condition = mirrorCondition(this.#name, view.report?.mirror);
    const latest = this.#latest;
    if (
      latest?.endpoints !== view.site.endpoints ||
      latest.condition?.[MIRROR_HEADER] !== condition
    ) {
      this.#latest = { ...view.site, condition: { [MIRROR_HEADER]: condition } };
      latest?.outage.releaseAll();
    }
    this.current = this.#latest;
    this.#wake?.();
  }

  #noSite(): KvError {
    const states = this.#views.map((view, at) => `site ${at + 1}: ${stateOf(view)}`).join("; ");
    const code = this.hasMirror ? "bucket-read-only" : "unreachable";
    const first = this.#views[0]?.report;
    const advice =
      first && !first.mirror && first.removed?.writable !== false ? WITHOUT_MIRROR : "";
    const detail = `found no site for the calls of bucket '${this.#name}' (${states})${advice}`;
    return new KvError(code, detail);
  }
}

function isUnheard({ report, problem }: View): boolean {
  return report === undefined && problem === undefined;
}

function stateOf({ report, problem }: View): string {
  if (problem !== undefined || report === undefined) return problem ?? "has not responded";
  if (report.removed?.writable === false) return SUPERSEDED_COPY;
  if (report.mirror === undefined) return "the bucket has no mirror";
  const { id, role, epoch, writable } = report.mirror;
  return `${writable ? "writable" : "read-only"} ${role}, mirror ${id}, epoch ${epoch}`;
}

/**
 * Queries a site about a bucket, on the route that the supplied proxies forward for mirrors. Never rejects.
 * @returns the first report, or why there is none
 */
async function checkSite(site: CallContext, bucket: string): Promise<SiteReport | string> {
  const { endpoints, cluster, outage, modules } = site;
  if (!cluster.isMade) await cluster.wait(FIRST_CHECK_MS);
  cluster.poll();
  const query = async (endpoint: Endpoint): Promise<SiteReport> => {
    const sentAt = modules.now();
    const path = `/v1/mirrors/${bucket}/replication`;
    const response = await probe(endpoint.priorityPool, path, endpoints.headers);
    const report = response && reportIn(response);
    if (response && !report && refusalOf(response).error.data.reason === "other-cluster")
      cluster.refused();
    if (report === undefined) throw new Error(`${endpoint.url} ${problemIn(response)}`);
    outage.end(sentAt);
    return report;
  };
  const first = endpoints.all[Math.floor(modules.random() * endpoints.all.length)] as Endpoint;
  const firstReport = query(first);
  let timer: ReturnType<typeof setTimeout> | undefined;
  const hedge = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, HEDGE_MS);
    firstReport.catch(resolve);
  });
  const others = endpoints.all.filter((endpoint) => endpoint !== first);
  try {
    return await Promise.any([
      firstReport,
      ...others.map((other) => hedge.then(() => query(other))),
    ]);
  } catch (error) {
    return (error as AggregateError).errors.map(({ message }: Error) => message).join(", ");
  } finally {
    clearTimeout(timer);
  }
}

function reportIn({ status, body }: HttpResponse): SiteReport | undefined {
  const json = status === 200 ? jsonOf(body) : undefined;
  if (!isJsonObject(json) || typeof json["cluster"] !== "string") return undefined;
  const { mirror } = json;
  const isValid =
    mirror === undefined ||
    (isJsonObject(mirror) &&
      /^[!-~]+$/.test(String(mirror["id"])) &&
      Number.isInteger(mirror["epoch"]));
  return isValid ? (json as unknown as SiteReport) : undefined;
}

function problemIn(response: HttpResponse | undefined): string {
  if (response === undefined) return "does not respond";
  return `responds with ${refusalOf(response).error.code}`;
}
