/** Gray failures: every node runs and a majority can communicate, so operations must keep succeeding. */
import { setTimeout as sleep } from "node:timers/promises";
import { idsOf } from "../../../src/test-bench/nemesis/local-faults.ts";
import { networkOf, someNodes, type Fault, type FaultContext } from "./fault.ts";
import { PACKET_BYTES_MAX } from "./network.ts";
import type { Link } from "../../../src/test-bench/links/links.ts";

/** The time that nodes have to detect a broken peer connection, and to replace or avoid it. */
const DETECTION_MS = 5_000;
/** Long enough for the nodes to close their peer connections. */
const OUTAGE_MS = 3_000;
/** glibc waits this long for a DNS server before it queries the next one. */
const LOOKUP_MS = 5_000;

export const GRAY_FAULTS: readonly Fault[] = [
  {
    name: "mtu-black-hole",
    doc: `the peer links of one node drop packets over ${PACKET_BYTES_MAX} bytes`,
    needs: ["namespaces"],
    aloneMs: 20_000,
    valueBytes: 2_000,
    tolerance: {
      afterMs: DETECTION_MS,
      // Only a client of one node shows whether an operation went through the affected node.
      appliesTo: ({ through, n, r, w }) => through === "nodes" && r < n && w < n,
    },
    begin(context) {
      const network = networkOf(context);
      const id = idsOf(someNodes(context, "one"));
      const links = allLinks(context).filter(({ from, to }) => from === id || to === id);
      for (const link of links) network.cut(link, "large");
      return { what: `MTU black hole: ${id}`, witness: id, end: () => network.heal() };
    },
  },
  {
    name: "nat-clients",
    doc: "a NAT forgets all client connections and drops their packets; new ones work",
    needs: ["namespaces"],
    aloneMs: 8_000,
    // A client that makes one attempt must fail on a forgotten connection.
    tolerance: { afterMs: 0, appliesTo: ({ through }) => through === "client" },
    begin(context) {
      const network = networkOf(context);
      const what = `${network.forgetConnections("clients")} client connections forgotten`;
      return { what, end: () => network.heal() };
    },
  },
  {
    name: "nat-peers",
    doc: "a NAT forgets all peer connections and drops their packets; new ones work",
    needs: ["namespaces"],
    aloneMs: 12_000,
    tolerance: { afterMs: DETECTION_MS, appliesTo: ({ through }) => through !== "nginx" },
    begin(context) {
      const network = networkOf(context);
      const what = `${network.forgetConnections("peers")} peer connections forgotten`;
      return { what, end: () => network.heal() };
    },
  },
  {
    name: "silent-dns",
    doc: "the first of two DNS servers is silent while the nodes have to reconnect",
    needs: ["namespaces", "dns"],
    aloneMs: 17_000,
    tolerance: {
      afterMs: LOOKUP_MS + DETECTION_MS,
      appliesTo: ({ through }) => through !== "nginx",
    },
    async begin(context) {
      const network = networkOf(context);
      network.silenceFirstDnsServer();
      for (const link of allLinks(context)) network.cut(link);
      await sleep(OUTAGE_MS);
      for (const link of allLinks(context)) network.restore(link);
      const what = `first DNS server silent, after a network outage of ${OUTAGE_MS} ms`;
      return { what, end: () => network.heal() };
    },
  },
];

function allLinks({ nodes }: FaultContext): readonly Link[] {
  const ids = nodes.map(({ id }) => id);
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to) => ({ from, to })));
}
