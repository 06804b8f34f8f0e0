import { setTimeout as sleep } from "node:timers/promises";
import {
  linksOf,
  networkOf,
  proxiesOf,
  type ActiveFault,
  type Fault,
  type FaultContext,
} from "./fault.ts";
import { GRUDGE_NAMES, GRUDGES, type Grudge, type GrudgeName } from "./grudges.ts";
import type { Cut, Links } from "../../../src/test-bench/links/links.ts";

const FLAP_MS = 300;
const RESET_EVERY_MS = 250;
const LINKS = ["links"] as const;
const DELAY_MS_MIN = 10;
const DELAY_MS_MAX = 150;

function cutFor(ways: Links, { what, links }: Grudge, cut: Cut): ActiveFault {
  for (const link of links) ways.cut(link, cut);
  return {
    what,
    end() {
      for (const link of links) ways.restore(link, cut);
    },
  };
}

function grudge({ nodes, rng }: FaultContext, name: GrudgeName): Grudge {
  const ids = nodes.map(({ id }) => id);
  return GRUDGES[name](ids, rng);
}

/** Repeats `turn` until the fault ends. */
function repeated(what: string, everyMs: number, turn: (nth: number) => void): ActiveFault {
  const stopped = new AbortController();
  const { signal } = stopped;
  const turning = (async () => {
    for (let nth = 0; !signal.aborted; nth++) {
      turn(nth);
      await sleep(everyMs, undefined, { signal }).catch(() => undefined);
    }
  })();
  return {
    what,
    async end() {
      stopped.abort();
      await turning;
    },
  };
}

const shapes = GRUDGE_NAMES.map((name): Fault => ({
  name: `partition-${name}`,
  doc: `network partition: ${name}`,
  needs: LINKS,
  begin: (context) => cutFor(linksOf(context), grudge(context, name), "everything"),
}));

export const LINK_FAULTS: readonly Fault[] = [
  {
    name: "partition",
    doc: "network partition of a random shape",
    needs: LINKS,
    begin(context) {
      const name = GRUDGE_NAMES[context.rng.below(GRUDGE_NAMES.length)] ?? "one";
      return cutFor(linksOf(context), grudge(context, name), "everything");
    },
  },
  ...shapes,
  {
    name: "syn-only",
    doc: "new connections to and from one node fail; established ones stay",
    needs: LINKS,
    begin(context) {
      const ways = linksOf(context);
      const one = grudge(context, "one");
      const active = cutFor(ways, one, "connects");
      for (const link of one.links) ways.reset(link);
      return { ...active, what: `no connects, ${one.what}` };
    },
  },
  {
    name: "flapping",
    doc: "links go down and up several times a second",
    needs: LINKS,
    begin(context) {
      const ways = linksOf(context);
      const { what, links } = grudge(context, "halves");
      let isCut = false;
      const turn = (): void => {
        for (const link of links) {
          if (isCut) ways.restore(link);
          else ways.cut(link);
        }
        isCut = !isCut;
      };
      const flapping = repeated(`flapping, ${what}`, FLAP_MS, turn);
      return {
        what: flapping.what,
        async end() {
          await flapping.end();
          if (isCut) turn();
        },
      };
    },
  },
  {
    name: "loss",
    doc: "25% packet loss between two groups of nodes",
    needs: ["namespaces"],
    begin(context) {
      const network = networkOf(context);
      const { what, links } = grudge(context, "halves");
      for (const link of links) network.lose(link, { losing: true });
      return {
        what: `loss, ${what}`,
        end() {
          for (const link of links) network.lose(link, { losing: false });
        },
      };
    },
  },
  {
    name: "delay",
    doc: `up to ${DELAY_MS_MAX} ms of delay between two groups of nodes`,
    needs: ["proxies"],
    begin(context) {
      const proxies = proxiesOf(context);
      const { what, links } = grudge(context, "halves");
      const ms = DELAY_MS_MIN + context.rng.below(DELAY_MS_MAX - DELAY_MS_MIN);
      for (const link of links) proxies.delay(link, ms);
      return {
        what: `delay of ${ms} ms, ${what}`,
        end() {
          for (const link of links) proxies.delay(link, 0);
        },
      };
    },
  },
  {
    name: "resets",
    doc: "connections between two groups of nodes are reset repeatedly",
    needs: LINKS,
    begin(context) {
      const ways = linksOf(context);
      const { what, links } = grudge(context, "halves");
      return repeated(`resets, ${what}`, RESET_EVERY_MS, () => {
        for (const link of links) ways.reset(link);
      });
    },
  },
];
