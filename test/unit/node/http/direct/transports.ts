import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import type { Certificates } from "../../../../../src/node/io/certificates.ts";
import { issueCertificates } from "../../../../conformance/support/certificates.ts";
import { needs } from "../../../../support/needs.ts";

export interface Transport {
  readonly name: string;
  readonly modules: { readonly certificates?: Certificates };
  /** `tcp` is the socket beneath TLS, or else `socket` itself. */
  dial(port: number): Promise<{ readonly socket: Socket; readonly tcp: Socket }>;
}

const host = "127.0.0.1";
const [certificates] = needs("openssl") ? await issueCertificates(`IP:${host}`) : [];

export const TCP: Transport = transportOf("TCP", {});
export const TRANSPORTS: readonly Transport[] = [
  TCP,
  ...(certificates === undefined ? [] : [transportOf("TLS", { certificates })]),
];

function transportOf(name: string, modules: Transport["modules"]): Transport {
  const ca = modules.certificates?.credentials.ca;
  const dial: Transport["dial"] = async (port) => {
    const tcp = connect({ host, port, noDelay: true });
    await once(tcp, "connect");
    if (ca === undefined) return { tcp, socket: tcp };
    const socket = connectTls({ socket: tcp, host, ca });
    await once(socket, "secureConnect");
    return { tcp, socket };
  };
  return { name, modules, dial };
}
