import { setTimeout as sleep } from "node:timers/promises";
import type { SeededRng } from "../../simulation/adapters/seeded-rng.ts";
import { GRUDGES, type Grudge } from "./grudges.ts";
import type { Cut, Links } from "./links.ts";
import type { Proxies } from "./proxies.ts";

const FLAP_MS = 300;
const RESET_EVERY_MS = 250;
const DELAY_MS_MIN = 10;
const DELAY_MS_MAX = 150;

export interface ActiveLinkFault extends Grudge {
  end(): Promise<void> | void;
}

/** A fault of the links other than a steady partition. It needs a harness that owns the links. */
export interface LinkFault<Ways = Links> {
  readonly doc: string;
  begin(ways: Ways, ids: readonly string[], rng: SeededRng): ActiveLinkFault;
}

export const SYN_ONLY: LinkFault = {
  doc: "new connections to and from one node fail; established ones stay",
  begin(ways, ids, rng) {
    const one = GRUDGES.one(ids, rng);
    const active = cutFor(ways, one, "connects");
    for (const link of one.links) ways.reset(link);
    return { ...active, what: `no connects, ${one.what}` };
  },
};

export const FLAPPING: LinkFault = {
  doc: "links go down and up several times a second",
  begin(ways, ids, rng) {
    const { what, links } = GRUDGES.halves(ids, rng);
    let isCut = false;
    const turn = (): void => {
      for (const link of links) {
        if (isCut) ways.restore(link);
        else ways.cut(link);
      }
      isCut = !isCut;
    };
    const stop = repeat(FLAP_MS, turn);
    return {
      what: `flapping, ${what}`,
      links,
      async end() {
        await stop();
        if (isCut) turn();
      },
    };
  },
};

export const DELAY: LinkFault<Proxies> = {
  doc: `up to ${DELAY_MS_MAX} ms of delay between two groups of nodes`,
  begin(proxies, ids, rng) {
    const { what, links } = GRUDGES.halves(ids, rng);
    const ms = DELAY_MS_MIN + rng.below(DELAY_MS_MAX - DELAY_MS_MIN);
    for (const link of links) proxies.delay(link, ms);
    return {
      what: `delay of ${ms} ms, ${what}`,
      links,
      end() {
        for (const link of links) proxies.delay(link, 0);
      },
    };
  },
};

export const RESETS: LinkFault = {
  doc: "connections between two groups of nodes are reset repeatedly",
  begin(ways, ids, rng) {
    const { what, links } = GRUDGES.halves(ids, rng);
    const end = repeat(RESET_EVERY_MS, () => {
      for (const link of links) ways.reset(link);
    });
    return { what: `resets, ${what}`, links, end };
  },
};

export function cutFor(ways: Links, { what, links }: Grudge, cut: Cut): ActiveLinkFault {
  for (const link of links) ways.cut(link, cut);
  return {
    what,
    links,
    end() {
      for (const link of links) ways.restore(link, cut);
    },
  };
}

/** @returns a function that ends the repetition */
function repeat(everyMs: number, turn: () => void): () => Promise<void> {
  const stopped = new AbortController();
  const { signal } = stopped;
  const turning = (async () => {
    while (!signal.aborted) {
      turn();
      await sleep(everyMs, undefined, { signal }).catch(() => undefined);
    }
  })();
  return () => {
    stopped.abort();
    return turning;
  };
}
