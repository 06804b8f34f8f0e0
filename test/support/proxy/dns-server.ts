import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { Address } from "../../../src/core/address.ts";
import { freePorts } from "../processes/free-ports.ts";
import { waitFor } from "../processes/real-kv.ts";
import { temporaryFolder } from "../temporary-folder.ts";

/** `freePorts` holds the UDP port on 127.0.0.1 as its lock. */
const HOST = "127.0.0.2";

export interface DnsServer {
  readonly address: Address;
  /** Replaces all records. Resolves when the server returns the new ones. */
  serve(hostsFile: string): Promise<void>;
  /** Ignores all further queries. After `stop`, the kernel refuses them. */
  silence(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Runs dnsmasq on loopback until the test ends. It knows only the `.test` names in `hostsFile`, forwards nothing, and
 * gives records Docker's TTL of ten minutes.
 */
export async function startDnsServer(hostsFile: string): Promise<DnsServer> {
  const [port = 0] = await freePorts(1);
  const records = join(temporaryFolder(), "records");
  let version = 0;
  const write = (text: string): void => {
    version += 1;
    writeFileSync(records, `${text}\n127.0.0.1 v${version}.test\n`);
  };
  const resolver = new Resolver({ timeout: 200, tries: 1 });
  resolver.setServers([`${HOST}:${port}`]);
  const served = (): Promise<unknown> =>
    waitFor("dnsmasq to serve its records", () =>
      resolver.resolve4(`v${version}.test`).catch(() => undefined),
    );

  write(hostsFile);
  const options = `--keep-in-foreground --conf-file=/dev/null --pid-file= --user=${userInfo().username}
    --listen-address=${HOST} --bind-interfaces --port=${port} --no-resolv --no-hosts --local=/test/ --local-ttl=600`;
  const child = spawn("dnsmasq", [...options.split(/\s+/), `--addn-hosts=${records}`], {
    stdio: ["ignore", "ignore", "inherit"],
  });
  const closed = once(child, "close");
  const stop = async (): Promise<void> => {
    child.kill("SIGTERM");
    await closed;
  };
  onTestFinished(stop);
  await served();
  return {
    address: { host: HOST, port },
    stop,
    silence: async () => {
      await stop();
      const socket = createSocket("udp4").bind(port, HOST);
      onTestFinished(() => void socket.close());
      await once(socket, "listening");
    },
    serve: async (text) => {
      write(text);
      child.kill("SIGHUP");
      await served();
    },
  };
}
