// Runs the commands of "Use Toxiproxy" on real nodes. Debian 12 and conda-forge have no Toxiproxy, so a stand-in serves
// the three routes that the guide calls.
import { exec } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer as createHttpServer, type IncomingMessage } from "node:http";
import { connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { needs } from "../../support/needs.ts";
import { freeBasePort } from "../../support/processes/free-ports.ts";
import { PROJECT } from "../../support/project.ts";
import { programFolder } from "../install/snippets.ts";

/** Long enough for a node to try every address that it knows for a peer. */
const REDIALS_MS = 6_000;

type Addresses = Readonly<Record<"name" | "listen" | "upstream", string>>;

class TcpProxy {
  readonly #port: number;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  constructor({ listen, upstream }: Addresses) {
    const portOf = (address: string): number => Number(address.split(":")[1]);
    this.#port = portOf(listen);
    this.#server = createServer((near) => {
      const far = connect(portOf(upstream), "127.0.0.1");
      near.pipe(far).pipe(near);
      for (const socket of [near, far]) {
        this.#sockets.add(socket);
        socket.on("error", () => {}).on("close", () => [near, far].map((end) => end.destroy()));
      }
    });
  }

  enable(): void {
    if (!this.#server.listening) this.#server.listen(this.#port, "127.0.0.1");
  }

  disable(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}

async function startStandIn(port: number): Promise<void> {
  const proxies = new Map<string, TcpProxy>();
  const serve = async (request: IncomingMessage): Promise<void> => {
    const [, route, name] = (request.url ?? "").split("/");
    if (name !== undefined) proxies.get(name)?.disable();
    else if (route === "reset") for (const proxy of proxies.values()) proxy.enable();
    else {
      const addresses = (await json(request)) as Addresses;
      proxies.set(addresses.name, new TcpProxy(addresses)).get(addresses.name)?.enable();
    }
  };
  const server = createHttpServer(
    (request, response) => void serve(request).then(() => response.end()),
  );
  onTestFinished(() => {
    server.close();
    for (const proxy of proxies.values()) proxy.disable();
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
}

test.skipIf(!needs("curl"))("the guide's nodes cannot bypass their proxies", async () => {
  const base = await freeBasePort(Array.from({ length: 54 }, (_, offset) => offset));
  await startStandIn(base);
  const page = await readFile(join(PROJECT, "docs/build/partition-tests.md"), "utf8");
  const section = page
    .slice(page.indexOf("## Use Toxiproxy"))
    .replaceAll(/72\$(.)\$(.)/g, (_, i, j) => `$((${base} + 10 * ${i} + ${j}))`)
    .replaceAll(/7([01])8\$?(.)\b/g, (_, kind, i) => `$((${base} + 50 - 10 * ${kind} + ${i}))`)
    .replaceAll(":8474/", `:${base}/`)
    .replaceAll("npx kv", join(PROJECT, "kv"));
  const [start = "", fault = ""] = [...section.matchAll(/^```sh\n(.*?)^```$/gms)].map(
    ([, code]) => code,
  );
  const [isolate = "", write = "", heal = ""] = fault.split(/^(?=curl)/m);
  await using folder = await programFolder();
  const sh = async (script: string): Promise<string> =>
    (await promisify(exec)(script, { cwd: folder.path })).stdout;
  const n1 = `http://127.0.0.1:${base + 51}`;
  const writeToAll = async (): Promise<void> =>
    expect((await fetch(`${n1}/v1/kv/default/k?w=3`, { method: "PUT", body: "1" })).status).toBe(
      204,
    );

  await sh(start);
  try {
    await eventually(writeToAll);
    await sh(isolate);
    await sleep(REDIALS_MS);
    expect(JSON.parse(await sh(write))).toMatchObject({ status: 503 });
    expect((await fetch(`${n1}/readyz`)).status).toBe(200);
    await sh(heal);
    await eventually(writeToAll);
  } finally {
    await sh("kill -9 $(cat n?.pid)");
  }
});
