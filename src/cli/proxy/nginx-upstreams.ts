import { addressText } from "../../core/address.ts";
import { serverName, type ProxiedNode } from "./settings.ts";

/** Two upstream groups for each node, and the random choice among them. The generated file explains the scheme. */
export function nginxUpstreams(nodes: readonly ProxiedNode[]): readonly string[] {
  const groups = interleaveZones(nodes).map(serversOf);
  // Rounded down, because nginx accepts two decimals and at most 100% in total.
  const share = `${Math.floor(10_000 / nodes.length) / 100}%`;
  const shares = nodes.map(
    (_, at) => `${at === nodes.length - 1 ? "*" : share} ${serverName(at)};`,
  );
  return [
    ...groups.map(({ first }, at) => {
      const name = `first_${serverName(at)}`;
      return `upstream ${name} { zone ${name} 64k; ${first} keepalive 64; }`;
    }),
    ...groups.map(
      ({ second }, at) => `upstream second_${serverName(at)} { ${second} keepalive 16; }`,
    ),
    `split_clients $request_id $kv_node { ${shares.join(" ")} }`,
  ];
}

/** The first node of each zone, then the second of each, so that a failed zone's requests spread over many nodes. */
function interleaveZones(nodes: readonly ProxiedNode[]): readonly ProxiedNode[] {
  const rank = (node: ProxiedNode): number =>
    nodes.filter(({ zone }) => zone === node.zone).indexOf(node);
  return nodes.toSorted((a, b) => rank(a) - rank(b));
}

function serversOf(
  node: ProxiedNode,
  at: number,
  ring: readonly ProxiedNode[],
): { readonly first: string; readonly second: string } {
  const sharesZone = ({ zone }: ProxiedNode): number => Number(zone === node.zone);
  const [retry = node, backup] = [...ring.slice(at + 1), ...ring.slice(0, at)].toSorted(
    (a, b) => sharesZone(a) - sharesZone(b),
  );
  const second = server(retry, "max_fails=0");
  // Without a third node, none is marked as down: a stale mark would send both attempts to the same one.
  const marking = backup === undefined ? "max_fails=0" : "max_fails=3 fail_timeout=5s";
  return {
    first: `${server(node, marking)} ${server(backup ?? retry, "max_fails=0 backup")}`,
    second,
  };
}

function server({ address }: ProxiedNode, parameters: string): string {
  return `server ${addressText(address)} ${parameters};`;
}
