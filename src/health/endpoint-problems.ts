import { remedyForRefused } from "./refusals.ts";
import { about } from "./report.ts";
import type { EndpointReport, Problem } from "./report.ts";

export function endpointProblems(report: EndpointReport): readonly Problem[] {
  const node = report.state === "silent" ? report.endpoint : report.status?.node;
  const problems = problemsOf(report);
  return node === undefined ? problems : about(node, problems);
}

function problemsOf({ endpoint, state, reason, status }: EndpointReport): readonly Problem[] {
  const why = reason === null ? "" : `: ${reason}`;
  switch (state) {
    case "ready":
      return [];
    case "not-ready":
      return [notReady({ endpoint, status, why })];
    case "refused":
      return [
        {
          what: `kv and ${endpoint} do not accept each other${why}`,
          advice:
            "Pass the certificate of the authority that signs the nodes' certificates with --ca. If the nodes ask who you are, pass your certificate with --cert and --key, or your token with --token-file. If a proxy refuses, check its rules.",
        },
      ];
    case "no-node":
      return [
        {
          what: `${endpoint} answers, but is not a node${why}`,
          advice:
            "If it is a proxy, it may be working: proxies forward only requests for keys. Pass the client ports of the nodes behind it with -e. If it is not a proxy, correct -e.",
        },
      ];
    case "unreachable":
      return [
        {
          what: `${endpoint} cannot be reached${why}`,
          advice:
            "Start the node, or correct -e if this is not its client port. If its process is running, read its log.",
        },
      ];
    case "silent":
      return [
        {
          what: `${endpoint} does not answer the other nodes${why}`,
          advice: "If this lasts, start it. If its process is running, read its log.",
        },
      ];
  }
}

function notReady({
  endpoint,
  status,
  why,
}: Pick<EndpointReport, "endpoint" | "status"> & { readonly why: string }): Problem {
  // Named twice in a sentence, one node reads like two.
  const node = status?.node === endpoint ? "it" : status?.node;
  if (typeof status?.clockProblem === "string") {
    return {
      what: `${endpoint} refuses reads and writes because its clock is wrong${why}`,
      advice: `Correct the clock of ${status.node} (check it with \`chronyc tracking\` or \`timedatectl\`) and keep it synchronised by NTP; the node then serves again by itself.`,
    };
  }
  if (typeof status?.cutOff === "string") {
    // No member dials a coordinator-only node.
    const addresses =
      status.role === "coordinator"
        ? "its --peers has the members' present peer addresses"
        : "the others' --peers have its present peer address";
    const remedy =
      remedyForRefused(status) ??
      `Check its network, and that ${addresses}. It serves again by itself once it reaches them.`;
    return {
      what: `${endpoint} is cut off from the other members: ${status.cutOff}`,
      advice: `Clients had better ask the other nodes: ${status.node} refuses most reads and writes. ${remedy}`,
    };
  }
  if (status?.state === "draining") {
    return {
      what: `${endpoint} is draining: ${node} finishes the requests under way and takes no new ones`,
      advice: `It was told to stop. Start it again after its maintenance; until then, clients use the other nodes.`,
    };
  }
  if (
    status?.state === "starting" &&
    status.role !== "coordinator" &&
    status.members.length === 1
  ) {
    return {
      what: `${endpoint} takes no requests: its --peers names only itself, but a larger cluster counts ${status.node} as a member`,
      advice: `Run \`kv status\` with this node and a member of that cluster in -e: it prints the right --peers. Keep the data directory of ${status.node}.`,
    };
  }
  if (status?.state === "starting") {
    const awaited = (status.resync?.awaited ?? []).map(({ node }) => node).join(", ");
    return {
      what: `${endpoint} takes no requests yet: ${node} is new and has not heard from its cluster`,
      advice: `Start ${awaited === "" ? "the other members" : awaited}: each node of a new cluster waits until it has heard from all others.`,
    };
  }
  if (status?.state === "left") {
    return {
      what: `${endpoint} takes no requests: ${node} has left the cluster`,
      advice:
        "Stop its process, and give its address to no client any more. A node cannot be started from its directory again.",
    };
  }
  return {
    what: `${endpoint} is not taking requests${why}`,
    advice: "If this lasts, read its log.",
  };
}
