import { isIP } from "node:net";
import type { Address } from "../../core/address.ts";

export type ProxyName = "nginx" | "haproxy";

/** The first release of open-source nginx whose upstream groups can follow DNS. */
export const RESOLVING_NGINX = "1.27.3";

/** Everything in which two configurations of one proxy differ. The texts need no quoting. */
export interface ProxySettings {
  /** The command line that generates the file again. */
  readonly command: string;
  readonly nodes: readonly ProxiedNode[];
  /** `PORT` or `HOST:PORT` */
  readonly listen: string;
  /** How long one attempt waits for a node's response. */
  readonly readTimeoutMs: number;
  /** The same for a stream, and for a request with a long `?timeout=`. */
  readonly longReadTimeoutMs: number;
  /** The requests in flight to which the proxy keeps during a surge. By default it grows with the nodes. */
  readonly requestsMax?: number | undefined;
  /** For TLS between clients and the proxy. */
  readonly certificate?: CertificateFiles | undefined;
  readonly upstreamTls?: UpstreamTls | undefined;
  /** The DNS servers that the proxy queries while it runs. Without them, it resolves names only when it starts. */
  readonly resolvers?: readonly Address[] | undefined;
  /** These servers fail queries for IPv6 addresses, and nginx would then discard the IPv4 addresses too. */
  readonly failsIpv6?: boolean | undefined;
  /** The proxy is an nginx before `RESOLVING_NGINX`. */
  readonly isOldNginx?: boolean | undefined;
}

export interface ProxiedNode {
  /** The node's client port. */
  readonly address: Address;
  readonly zone?: string | undefined;
  /** The IP addresses that /etc/hosts lists for the host, on the machine that generates the file. */
  readonly hostsEntries?: readonly string[] | undefined;
}

export interface CertificateFiles {
  readonly cert: string;
  /** Undefined if the key is in `cert`, as HAProxy requires. */
  readonly key?: string | undefined;
}

export interface UpstreamTls {
  readonly ca: string;
  /** A DNS name in every node's certificate. nginx cannot verify a different name for each node of a group. */
  readonly name: string;
  readonly certificate?: CertificateFiles | undefined;
}

/** The kernel accepts a TCP connection immediately, but a TLS handshake is as slow as the node's process. */
export function connectTimeout({ upstreamTls }: ProxySettings): string {
  return duration(upstreamTls === undefined ? 500 : 2_500);
}

export function duration(ms: number): string {
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

/** A node's name in the configuration and in HAProxy's log. */
export function serverName(index: number): string {
  return `kv${index + 1}`;
}

/** A name, unlike an IP address, can stand for several addresses, and the node may listen on only one. */
export function isName({ address }: ProxiedNode): boolean {
  return isIP(address.host) === 0;
}

/** DNS servers need not know `localhost` (RFC 6761), and it never moves. */
export function usesDns(
  node: ProxiedNode,
  { resolvers }: Pick<ProxySettings, "resolvers">,
): boolean {
  return resolvers !== undefined && isName(node) && node.address.host !== "localhost";
}
