import { addressText, type Address } from "../../core/address.ts";
import { isName, serverName, usesDns, type ProxiedNode, type ProxySettings } from "./settings.ts";

type Settings = Pick<ProxySettings, "nodes" | "resolvers" | "failsIpv6" | "isOldNginx">;

/** The nodes that a request may try: `own` or `partner`, and then `retry`. */
interface Route {
  readonly name: string;
  readonly own: ProxiedNode;
  readonly partner: ProxiedNode | undefined;
  readonly retry: ProxiedNode;
}

/** An old nginx follows DNS only for a name that `proxy_pass` gets from a variable, and so not in an upstream group. */
export function resolvesPerRequest(settings: Settings): boolean {
  return settings.isOldNginx === true && settings.nodes.some((node) => usesDns(node, settings));
}

/** Where the attempts of a request go, for each node, and the random choice among them. The generated file explains the scheme. */
export function nginxUpstreams(settings: Settings): readonly string[] {
  const routes = interleaveZones(settings.nodes).map(routeOf);
  // Rounded down, because nginx accepts two decimals and at most 100% in total.
  const share = `${Math.floor(10_000 / routes.length) / 100}%`;
  const shares = routes.map(({ name }, at) => `${at === routes.length - 1 ? "*" : share} ${name};`);
  return [
    ...dnsSettings(settings),
    ...(resolvesPerRequest(settings) ? hostMaps(routes, settings) : groups(routes, settings)),
    `split_clients $request_id $kv_node { ${shares.join(" ")} }`,
  ];
}

/** As in resolv.conf. Each server costs a request up to two of the ten internal redirects that nginx allows. */
const DNS_SERVERS_MAX = 3;

/**
 * The directives for each DNS server that an attempt tries, in order. A `resolver` with several servers moves on only
 * after 5 s, which suits the background queries of a group, but not a request that waits.
 */
export function dnsSteps(settings: Settings): readonly (readonly string[])[] {
  const servers = settings.resolvers?.slice(0, DNS_SERVERS_MAX) ?? [];
  if (!resolvesPerRequest(settings) || servers.length === 1) return [[]];
  return servers.map((server, at) => [
    resolver([server], settings),
    ...(at === servers.length - 1 ? [] : ["resolver_timeout 200ms;"]),
  ]);
}

function resolver(servers: readonly Address[], { failsIpv6 = false }: Settings): string {
  return `resolver ${servers.map(addressText).join(" ")} valid=2s${failsIpv6 ? " ipv6=off" : ""};`;
}

function dnsSettings(settings: Settings): readonly string[] {
  const { nodes, resolvers = [] } = settings;
  if (nodes.some((node) => usesDns(node, settings))) {
    return [
      `${resolver(resolvers, settings)} # overrides the TTL, which is ten minutes in Docker`,
      "resolver_timeout 1s;",
    ];
  }
  if (!nodes.some(isName)) return [];
  return [
    "# nginx resolves these names only when it starts or reloads. To follow DNS, generate the file with --resolver.",
  ];
}

/**
 * The idle connections that an nginx worker keeps. A node responds to many writes at once, after their shared commit.
 * nginx closes the connections beyond this limit then, and must open them again for the next requests.
 */
const IDLE = { total: 600, perGroupMin: 64 };

function groups(routes: readonly Route[], settings: Settings): readonly string[] {
  const server = (node: ProxiedNode, parameters: string): string =>
    `server ${addressText(node.address)} ${usesDns(node, settings) ? "resolve " : ""}${parameters};`;
  const idleMax = Math.max(IDLE.perGroupMin, Math.ceil(IDLE.total / routes.length));
  const first = ({ name, own, partner, retry }: Route): string => {
    // Without a third node there is no choice, or both attempts could go to the same one.
    const servers =
      partner === undefined
        ? [server(own, "max_fails=0"), server(retry, "max_fails=0 backup")]
        : ["max_fails=1 fail_timeout=15s", "max_fails=0 backup"].flatMap((parameters) =>
            [own, partner].map((node) => server(node, parameters)),
          );
    return `upstream first_${name} { zone kv ${ZONE_SIZE}; least_conn; ${servers.join(" ")} keepalive ${idleMax}; keepalive_requests 100000; }`;
  };
  const second = ({ name, own, retry }: Route): string => {
    // The first attempt may have failed at only one of its node's addresses.
    const others = isName(own) && own !== retry ? [server(own, "max_fails=0 backup")] : [];
    const servers = [server(retry, "max_fails=0"), ...others];
    return `upstream second_${name} { zone kv ${ZONE_SIZE}; ${servers.join(" ")} keepalive 16; }`;
  };
  return [...routes.map(first), ...routes.map(second)];
}

/** The workers share the state of all groups here. Enough for 64 nodes with TLS sessions, and for 64 KiB pages. */
const ZONE_SIZE = "4m";

function hostMaps(routes: readonly Route[], settings: Settings): readonly string[] {
  // A group is the only way to have a name resolved by the system.
  const fixed = routes.filter(({ own }) => !usesDns(own, settings));
  const target = (node: ProxiedNode): string => {
    const route = fixed.find(({ own }) => own === node);
    return route === undefined ? addressText(node.address) : `fixed_${route.name}`;
  };
  const entries = (role: "own" | "retry" | "partner"): string =>
    routes.map((route) => `${route.name} ${target(route[role] ?? route.own)};`).join(" ");
  return [
    ...fixed.map(
      ({ own }) => `upstream ${target(own)} { server ${addressText(own.address)} max_fails=0; }`,
    ),
    `map $kv_node $kv_first { ${entries("own")} }`,
    `map $kv_node $kv_second { ${entries("retry")} }`,
    `map $kv_node $kv_third { ${entries("partner")} }`,
  ];
}

/** The first node of each zone, then the second of each, so that a failed zone's requests spread over many nodes. */
function interleaveZones(nodes: readonly ProxiedNode[]): readonly ProxiedNode[] {
  const rank = (node: ProxiedNode): number =>
    nodes.filter(({ zone }) => zone === node.zone).indexOf(node);
  return nodes.toSorted((a, b) => rank(a) - rank(b));
}

/** If possible, `retry` shares a zone with neither of the other two. */
function routeOf(own: ProxiedNode, at: number, ring: readonly ProxiedNode[]): Route {
  const others = [...ring.slice(at + 1), ...ring.slice(0, at)];
  const apartFrom = (node: ProxiedNode): ProxiedNode | undefined =>
    others.find(({ zone }) => zone !== node.zone) ?? others.find((other) => other !== node);
  const retry = apartFrom(own) ?? own;
  return { name: serverName(at), own, partner: apartFrom(retry), retry };
}

export function hasThirdNode({ nodes }: Settings): boolean {
  return nodes.length >= 3;
}

/** Whether a server in an upstream group may have several addresses. */
export function hasNamedGroups(settings: ProxySettings): boolean {
  return settings.nodes.some(isName) && !resolvesPerRequest(settings);
}
