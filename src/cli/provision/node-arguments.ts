import { isIP, isIPv6 } from "node:net";
import { excerpt } from "../../core/errors.ts";
import { parseNodeId, parseZone } from "../../core/ids.ts";
import { redactUrl } from "../../core/redact-url.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { canonicalHost } from "./bundle.ts";
import type { InventoryNode } from "./inventory.ts";

export const NODE_FORM = "[ID[@ZONE]=]HOST[:PORT[:PEER_PORT]]";
const CLIENT_PORT = 7080;
export const PEER_PORT_OFFSET = 100;

/** @throws CliError or KvError that quotes the wrong part */
export function parseNode(text: string, defaultId: string): Omit<InventoryNode, "bind" | "names"> {
  const [, id = defaultId, zone, address = ""] =
    /^(?:([^@=]*)(?:@([^=]*))?=)?(.*)$/s.exec(text) ?? [];
  const bracketed = isIPv6(address) ? `[${address}]` : address;
  const [, host, port = String(CLIENT_PORT), peerPort = String(Number(port) + PEER_PORT_OFFSET)] =
    /^(\[.+\]|[^:,=@]+)(?::(\d+)(?::(\d+))?)?$/.exec(bracketed) ?? [];
  if (host === undefined)
    throw invalid(text, `does not have the form ${NODE_FORM}; separate nodes with spaces`);
  return {
    id: parseNodeId(id),
    zone: zone === undefined ? undefined : parseZone(zone),
    host: parseHost(host),
    port: parsePort(port),
    peerPort: parsePort(peerPort),
  };
}

/** A host that others can connect to, and that a certificate can name. */
export function parseHost(text: string): string {
  const bare = text.replace(/^\[(.*:.*)\]$/, "$1");
  if (!isIp(bare) && !isHostName(bare)) throw invalid(text, "is not an IP address or a host name");
  const host = canonicalHost(bare);
  if (isIp(host) && /^(0\.|::$|2(2[4-9]|[3-5]\d)\.|ff\w\w:|fe80:|::ffff:)/.test(host))
    throw invalid(text, "is not an address at which other machines can reach a node");
  return host;
}

export function parseHosts(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, ...text.split(",").map(parseHost)];
}

export function parseBind(text: string): string {
  if (isIp(text)) return text;
  throw invalid(text, "is not an IP address to listen on, such as 0.0.0.0 or ::");
}

export function parsePort(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw invalid(text, "is not a port from 1 to 65535");
}

function isIp(text: string): boolean {
  return isIP(text) !== 0 && !text.includes("%");
}

function isHostName(text: string): boolean {
  const isLabel = (label: string): boolean => /^(?!-)[a-z\d-]{1,63}(?<!-)$/i.test(label);
  // A name that ends in a number is a mistyped IP address, such as 10.0.1.
  return text.length <= 253 && text.split(".").every(isLabel) && !/(^|\.)(\d+|0x\w*)$/i.test(text);
}

function invalid(text: string, problem: string): CliError {
  return new CliError(EXIT.usage, `${excerpt(redactUrl(text))} ${problem}`);
}
