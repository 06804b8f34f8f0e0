import { resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { parseAddress } from "../../core/address.ts";
import { OPTIONS } from "../../core/config/config.ts";
import { isLoopback } from "../../core/config/parse-config.ts";
import { hasCode } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { wholeNumberOf } from "../settings/table.ts";
import { parseResolvers } from "./host-names.ts";
import type { CertificateFiles, ProxyName, ProxySettings, UpstreamTls } from "./settings.ts";

export interface ProxyFlags extends GlobalFlags {
  readonly discover?: boolean;
  readonly listen: string;
  readonly resolver?: string;
  readonly nginxVersion?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly upstreamCa?: string;
  readonly upstreamName?: string;
  readonly upstreamCert?: string;
  readonly upstreamKey?: string;
  readonly requestsMax?: number;
  readonly requestTimeoutMs?: number;
  readonly requestTimeoutMaxMs?: number;
}

export const UPSTREAM_NAME_DEFAULT = "quorate";

/** @throws CliError if the flags contradict each other or the endpoints */
export function settingsOf(
  proxy: ProxyName,
  flags: ProxyFlags,
  endpoints: readonly URL[],
): Omit<ProxySettings, "command" | "nodes"> {
  if (proxy === "haproxy" && (flags.tlsKey ?? flags.upstreamKey) !== undefined) {
    throw new CliError(
      EXIT.usage,
      "--tls-key and --upstream-key are for nginx: HAProxy reads a key from its certificate's file",
      "Join both files, as in `cat proxy.pem proxy.key > proxy-and-key.pem`, and pass the result as the certificate.",
    );
  }
  if (proxy === "haproxy" && flags.nginxVersion !== undefined) {
    throw new CliError(
      EXIT.usage,
      "--nginx-version is for nginx: one file suits every HAProxy from 2.6",
    );
  }
  return {
    listen: flags.listen,
    resolvers: flags.resolver === undefined ? undefined : parseResolvers(flags.resolver),
    ...timeoutsOf(flags),
    requestsMax: flags.requestsMax,
    certificate: certificateOf("tls", flags),
    upstreamTls: upstreamTlsOf(flags, endpoints),
  };
}

type NodeTimeouts = Pick<ProxyFlags, "requestTimeoutMs" | "requestTimeoutMaxMs">;

export function timeoutsOf(
  nodes: NodeTimeouts,
): Pick<ProxySettings, "readTimeoutMs" | "longReadTimeoutMs"> {
  // Never below the defaults, on which the client's timeout and the heartbeat of a stream rely.
  const timeoutMs = (name: keyof NodeTimeouts): number =>
    Math.max(nodes[name] ?? 0, OPTIONS[name].default ?? 0);
  return {
    readTimeoutMs: timeoutMs("requestTimeoutMs") + 500,
    longReadTimeoutMs: timeoutMs("requestTimeoutMaxMs") + 1_000,
  };
}

function upstreamTlsOf(flags: ProxyFlags, endpoints: readonly URL[]): UpstreamTls | undefined {
  const { upstreamCa: ca, upstreamName: name } = flags;
  // Never --cert: every client of the proxy would act as the operator who ran this command.
  const certificate = certificateOf("upstream", flags);
  const secure = endpoints.filter(({ protocol }) => protocol === "https:");
  if (secure.length === 0) {
    if ((ca ?? name ?? certificate) === undefined) return undefined;
    throw new CliError(
      EXIT.usage,
      "the --upstream-* flags need endpoints that begin with https://",
    );
  }
  if (secure.length < endpoints.length) {
    throw new CliError(EXIT.usage, "the endpoints mix http:// and https://: use one for all nodes");
  }
  if (ca === undefined) {
    throw new CliError(
      EXIT.usage,
      "https:// endpoints need --upstream-ca, the CA certificate with which the proxy verifies the nodes",
    );
  }
  return { ca, name: name ?? UPSTREAM_NAME_DEFAULT, certificate };
}

function certificateOf(side: "tls" | "upstream", flags: ProxyFlags): CertificateFiles | undefined {
  const [cert, key] = [flags[`${side}Cert`], flags[`${side}Key`]];
  if (cert !== undefined) return { cert, key };
  if (key !== undefined) throw new CliError(EXIT.usage, `--${side}-key needs --${side}-cert`);
  return undefined;
}

/**
 * A port alone means every address, which must not expose tokens or nodes by default. Loopback is no default either:
 * a file that is generated again would silently lock out the clients of a running proxy.
 */
export function checkListenHost({
  certificate,
  listen,
  nodes,
}: Pick<ProxySettings, "certificate" | "listen" | "nodes">): void {
  const hasLocalNode = nodes.some(({ address }) => isLoopback(address));
  if (listen.includes(":") || (certificate !== undefined && !hasLocalNode)) return;
  const risk = hasLocalNode
    ? "nodes on loopback may have no users"
    : "tokens and values would cross the network in plaintext without --tls-cert";
  throw new CliError(
    EXIT.usage,
    `the proxy needs an address to listen on, because ${risk}`,
    `Pass --listen 127.0.0.1:${listen} to serve only its own machine, or --listen 0.0.0.0:${listen} to serve the network.`,
  );
}

export function listenAddress(text: string): string {
  const port = text.includes(":") ? parseAddress(text).port : (wholeNumberOf(text) ?? 0);
  if (port >= 1 && port <= 65_535) return text;
  throw new InvalidArgumentError("It must be PORT or HOST:PORT, with a port from 1 to 65535.");
}

/** Absolute, because the proxies resolve a relative path against other directories. */
export function plainPath(text: string): string {
  const path = resolve(text);
  if (text !== "" && /^[\p{L}\w@+=:,./~-]+$/u.test(path)) return path;
  throw new InvalidArgumentError(
    "It must name a file whose absolute path has only letters, digits and the characters _ @ + = : , . / ~ -",
  );
}

export function requestCount(text: string): number {
  const count = wholeNumberOf(text) ?? Infinity;
  // nginx counts in 16 bits.
  if (count <= 65_535) return count;
  throw new InvalidArgumentError("It must be a whole number from 1 to 65535.");
}

export function dnsName(text: string): string {
  if (/^[\w.-]+$/.test(text)) return text;
  throw new InvalidArgumentError("It must be a DNS name.");
}

/** Makes a parser's error name the flag, without the usual advice about the options of a node. */
export function asUsage<From, To>(flag: string, parse: (value: From) => To): (value: From) => To {
  return (value) => {
    try {
      return parse(value);
    } catch (error) {
      if (!hasCode(error, "option-invalid")) throw error;
      throw new CliError(EXIT.usage, `${flag}: ${error.message}`);
    }
  };
}
