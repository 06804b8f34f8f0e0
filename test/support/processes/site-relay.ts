import { Proxies } from "../../../src/test-bench/links/proxies.ts";

export const ROUND_TRIP_MS = 80;
const OUTWARD = { from: "peer", to: "site" };
const DIRECTIONS = [OUTWARD, { from: "site", to: "peer" }];

/** The wide-area link between two sites. */
export class SiteRelay implements AsyncDisposable {
  readonly #proxies: Proxies[] = [];

  /** @returns the URL at which the other site reaches this server */
  async expose(url: string): Promise<string> {
    const proxies = await Proxies.start([OUTWARD.from, OUTWARD.to]);
    this.#proxies.push(proxies);
    for (const link of DIRECTIONS) proxies.delay(link, ROUND_TRIP_MS / 2);
    const { protocol, host } = new URL(url);
    return `${protocol}//${proxies.placement.dial(OUTWARD.from, OUTWARD.to, host)}`;
  }

  /** A black hole in both directions: nothing arrives, and no connection is reset. */
  cut(): void {
    for (const proxies of this.#proxies) for (const link of DIRECTIONS) proxies.cut(link);
  }

  restore(): void {
    for (const proxies of this.#proxies) for (const link of DIRECTIONS) proxies.restore(link);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const proxies of this.#proxies) await proxies[Symbol.asyncDispose]();
  }
}
