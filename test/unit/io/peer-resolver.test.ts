import { setImmediate as drain } from "node:timers/promises";
import { expect, test } from "vitest";
import { PeerResolver } from "../../../src/node/io/peer/peer-resolver.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";

const [OLD, NEW] = ["127.0.0.1", "127.0.0.2"];
const SLOW = "DNS look-up of kv2 takes over 2 s";

/** A resolver on virtual time, with the DNS that it queries. */
class Dns {
  readonly time = new VirtualTime({ drain });
  readonly resolver = new PeerResolver({ clock: this.time.clock(), lookUp: () => this.#lookUp() });
  ip = OLD;
  errorCode: string | undefined;
  delayMs = 1;
  lookUps = 0;

  resolve(host = "kv2"): Promise<readonly string[]> {
    return this.time.settled(this.resolver.resolve(host));
  }

  async #lookUp(): Promise<string[]> {
    this.lookUps += 1;
    await new Promise<void>((resolve) => this.time.after(this.delayMs, resolve));
    if (this.errorCode === undefined) return [this.ip];
    throw Object.assign(new Error(this.errorCode), { code: this.errorCode });
  }
}

async function resolvedOnce(): Promise<Dns> {
  const dns = new Dns();
  await dns.resolve();
  return dns;
}

test("an IP address is not looked up", async () => {
  const dns = new Dns();
  expect([await dns.resolve("::1"), dns.lookUps]).toEqual([["::1"], 0]);
});

test("with healthy DNS, the next dial follows a name that moves or disappears", async () => {
  const dns = await resolvedOnce();
  dns.resolver.onInbound(OLD);
  dns.ip = NEW;
  expect(await dns.resolve()).toEqual([NEW]);
  dns.errorCode = "ENOTFOUND";
  await expect(dns.resolve()).rejects.toMatchObject({ code: "ENOTFOUND" });
  expect(dns.resolver.problem).toBeUndefined();
});

test("with slow DNS, 100 dials share one look-up and wait 200 ms in all, and its response serves a later one", async () => {
  const dns = await resolvedOnce();
  const start = dns.time.now();
  dns.delayMs = 5_000;
  dns.ip = NEW;
  for (let dials = 0; dials < 100; dials++) expect(await dns.resolve()).toEqual([OLD]);
  expect([dns.lookUps, dns.time.now() - start]).toEqual([2, 200]);
  await dns.time.advance(5_000);
  expect([await dns.resolve(), dns.resolver.problem]).toEqual([[NEW], SLOW]);
});

test("a first look-up that is slow fails the dial with DNS as the reason, and serves a later one", async () => {
  const dns = new Dns();
  dns.delayMs = 5_000;
  await expect(dns.resolve()).rejects.toThrow(SLOW);
  await dns.time.advance(3_000);
  expect(await dns.resolve()).toEqual([OLD]);
});

test("an address outlasts an hour without DNS, and the report ends without a dial", async () => {
  const dns = await resolvedOnce();
  dns.errorCode = "EAI_AGAIN";
  await dns.resolve();
  await dns.time.advance(3_600_000);
  dns.resolver.onInbound(NEW);
  expect(await dns.resolve()).toEqual([OLD, NEW]);
  expect(dns.resolver.problem).toBe("DNS look-up failed: EAI_AGAIN");
  dns.errorCode = undefined;
  await dns.time.advance(16_000);
  expect(dns.resolver.problem).toBeUndefined();
});

test("a closed resolver starts no further look-up", async () => {
  const dns = await resolvedOnce();
  dns.delayMs = 5_000;
  await dns.resolve();
  dns.resolver.close();
  await dns.time.advance(60_000);
  expect(dns.lookUps).toBe(2);
});
