import { wasReplaced, type MirrorHalf, type SiteReport } from "../../core/mirror/site-report.ts";

/** A two-way bucket returns to the first site once that has not failed for this long, so that it can catch up first. */
const RETURN_MS = 60_000;

/** What is known of a bucket at one site. */
export interface SiteView {
  /** The latest one, even if the site has failed since. */
  readonly report: SiteReport | undefined;
  /** Why the latest check got no report. */
  readonly problem: string | undefined;
  readonly failedAt: number;
}

/**
 * Decides which site gets a bucket's calls.
 *
 * Invariant: once a mirror is known, a site is chosen only if its half is that mirror or its peer, and has the highest
 * epoch that either has reported. So neither a rebuilt or unrelated cluster nor a source that was replaced by force is
 * chosen, although each of them accepts writes. The only exception is a cluster whose own mirror has been removed,
 * unless either site remembers that its copy was superseded.
 */
export class SiteChoice {
  /** The half with the highest epoch. */
  #known: MirrorHalf | undefined;
  /** Where the calls went last. */
  #home: { readonly site: number; readonly cluster: string } | undefined;

  /** @returns the index of the site; undefined if calls must wait */
  choose(views: readonly SiteView[], now: number): number | undefined {
    const reports = views.map(({ report }) => report);
    const isOld = reports.map((own, at) => isSuperseded(own, reports[1 - at]));
    for (const [site, report] of reports.entries()) {
      const isUsable = report && !isOld[site] && report.mirror?.writable !== false;
      if (!isUsable || !isOld[1 - site] || !wasPairedWith(reports[1 - site], report)) continue;
      this.#home = { site, cluster: report.cluster };
      return site;
    }
    const site = this.#byMirrors(views, now);
    return isOld[site ?? -1] === true ? undefined : site;
  }

  #byMirrors(views: readonly SiteView[], now: number): number | undefined {
    const halves = views.map(({ report }) => report?.mirror);
    const [first, second] = views.map(({ report }) => report);
    if (this.#known === undefined && first && !first.mirror && !isPeerOf(first, second?.mirror)) {
      // A first site without the mirror may have been rebuilt, and be empty. That is ruled out only if the second has
      // no mirror either, and is unlikely if the first mirrors other buckets.
      const isSafe = second === undefined ? first.local === true : second.mirror === undefined;
      if (isSafe) this.#home = { site: 0, cluster: first.cluster };
      if (this.#home?.cluster === first.cluster) return 0;
      // Either the first site is only partly rebuilt, or the second mirrors an unrelated bucket of the same name.
      if (second === undefined || first.local === true) return undefined;
    }
    this.#known ??= halves.find((half) => half?.peerId !== undefined) ?? halves[0] ?? halves[1];
    // Neither site has a mirror, as far as they report. The first one's errors say more than a wait would.
    if (this.#known === undefined) return 0;
    // Twice, because the second site's half may name a new peer at the first.
    for (const half of [...halves, ...halves]) {
      if (this.#isCurrent(half)) this.#known = half;
    }
    const writable = halves.flatMap((half, at) =>
      this.#isCurrent(half) && half.writable ? at : [],
    );
    const site =
      this.#afterRemoval(views) ??
      (writable.length > 1 ? this.#oneOfBoth(views, now) : writable[0]);
    const report = views[site ?? this.#home?.site ?? -1]?.report;
    if (report === undefined) return undefined;
    if (site !== undefined) {
      this.#home = { site, cluster: report.cluster };
      return site;
    }
    const wasRemoved = report.cluster === this.#home?.cluster && !this.#isOurs(report.mirror);
    if (!wasRemoved) return undefined;
    if (report.mirror === undefined) return this.#home?.site;
    this.#known = report.mirror;
    return this.#byMirrors(views, now);
  }

  /** The site that had the calls, if only its own half of the mirror has been removed. The other gets no more records. */
  #afterRemoval(views: readonly SiteView[]): number | undefined {
    return [0, 1].find((at) => {
      const [own, other] = [views[at]?.report, views[1 - at]];
      const half = other?.problem === undefined ? other?.report?.mirror : undefined;
      if (!this.#isCurrent(half) || own === undefined || !isPeerOf(own, half)) return false;
      return half.role === "target" || (half.role === "two-way" && at === 0);
    });
  }

  #oneOfBoth([first, second]: readonly SiteView[], now: number): number {
    const home = this.#home?.site ?? 0;
    // Both were promoted by force. Staying at least keeps this client's writes together.
    if (this.#known?.role !== "two-way") return home;
    if (second?.problem !== undefined) return first?.problem === undefined ? 0 : home;
    return first?.problem !== undefined || now < (first?.failedAt ?? 0) + RETURN_MS ? 1 : 0;
  }

  #isCurrent(half: MirrorHalf | undefined): half is MirrorHalf {
    return half !== undefined && this.#isOurs(half) && half.epoch >= (this.#known?.epoch ?? 0);
  }

  #isOurs(half: MirrorHalf | undefined): boolean {
    if (half === undefined || this.#known === undefined) return false;
    const { id, peerId } = this.#known;
    return half.id === id || (peerId === undefined ? half.peerId === id : half.id === peerId);
  }
}

/** Whether this site has no mirror of the bucket, but is the one that the other's half was paired with. */
function isPeerOf({ site }: SiteReport, half: MirrorHalf | undefined): boolean {
  return site !== undefined && half?.peerSite === site;
}

/** Whether a removed mirror shows that the bucket's writes have gone on without this site's copy. */
function isSuperseded(own: SiteReport | undefined, other: SiteReport | undefined): boolean {
  // A copy that was only seeded from a third cluster is an ordinary bucket.
  if (own?.removed?.writable === false)
    return wasReplaced(own.removed) || other === undefined || wasPairedWith(own, other);
  if (!own?.removed && !other?.removed) return false;
  // This site has never learned of a forced promotion.
  const [ours, theirs] = [own, other].map((report) => report?.mirror ?? report?.removed);
  return ours !== undefined && theirs?.peerId === ours.id && theirs.epoch > ours.epoch;
}

function wasPairedWith(own: SiteReport | undefined, { cluster }: SiteReport): boolean {
  return (own?.mirror ?? own?.removed)?.peerSite?.startsWith(`${cluster}/`) === true;
}
