import {
  GRUDGE_NAMES,
  GRUDGES,
  type Grudge,
  type GrudgeName,
} from "../../../src/test-bench/links/grudges.ts";
import {
  cutFor,
  DELAY,
  FLAPPING,
  RESETS,
  SYN_ONLY,
  type ActiveLinkFault,
  type LinkFault,
} from "../../../src/test-bench/links/link-faults.ts";
import { Proxies } from "../../../src/test-bench/links/proxies.ts";
import type { ActiveLocalFault } from "../../../src/test-bench/nemesis/local-faults.ts";
import { linksOf, networkOf, proxiesOf, type Fault, type FaultContext } from "./fault.ts";

const LINKS = ["links"] as const;

function idsIn({ nodes }: FaultContext): readonly string[] {
  return nodes.map(({ id }) => id);
}

function grudge(context: FaultContext, name: GrudgeName): Grudge {
  return GRUDGES[name](idsIn(context), context.rng);
}

/** Only proxies can tell whether the nodes' connections pass through the fault. */
function watched({ links }: FaultContext, active: ActiveLinkFault): ActiveLocalFault {
  if (!(links instanceof Proxies)) return active;
  return { ...active, isVisible: () => active.links.some((link) => links.isInUse(link)) };
}

function onLinks(name: string, fault: LinkFault): Fault {
  return {
    name,
    doc: fault.doc,
    needs: LINKS,
    begin: (context) =>
      watched(context, fault.begin(linksOf(context), idsIn(context), context.rng)),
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
  onLinks("syn-only", SYN_ONLY),
  onLinks("flapping", FLAPPING),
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
    doc: DELAY.doc,
    needs: ["proxies"],
    begin: (context) =>
      watched(context, DELAY.begin(proxiesOf(context), idsIn(context), context.rng)),
  },
  onLinks("resets", RESETS),
];
