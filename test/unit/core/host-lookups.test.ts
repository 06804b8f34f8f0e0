import { setImmediate as drain } from "node:timers/promises";
import { expect, test } from "vitest";
import { HostLookups } from "../../../src/core/host-lookups.ts";
import { VirtualTime } from "../../../src/simulation/adapters/virtual-clock.ts";

const [OLD, NEW] = ["127.0.0.1", "127.0.0.2"];
const SLOW = "DNS look-up of kv2 takes over 2 s";

/** Look-ups on virtual time, with the DNS that they query. */
class Dns {
  readonly time = new VirtualTime({ drain });
  readonly lookups = new HostLookups({
    now: () => this.time.now(),
    after: (ms, action) => this.time.after(ms, action),
    resolve: (_name, _options, done) => {
      this.count += 1;
      this.time.after(this.delayMs, () => {
        const { errorCode: code, ip: address } = this;
        if (code === undefined) done(null, [{ address, family: 4 }]);
        else done(Object.assign(new Error(code), { code }), []);
      });
    },
  });
  ip = OLD;
  errorCode: string | undefined;
  delayMs = 1;
  count = 0;

  get problem(): string | undefined {
    return this.lookups.problemOf("kv2");
  }

  resolve(): Promise<readonly string[]> {
    const patience = { knownMs: 200, unknownMs: 2_000 };
    return this.time.settled(this.lookups.addressesOf("kv2", {}, patience));
  }
}

async function resolvedOnce(): Promise<Dns> {
  const dns = new Dns();
  await dns.resolve();
  return dns;
}

test("with healthy DNS, the next connection follows a name that moves", async () => {
  const dns = await resolvedOnce();
  dns.ip = NEW;
  expect([await dns.resolve(), dns.problem]).toEqual([[NEW], undefined]);
});

test("with slow DNS, 100 connections share one look-up and wait 200 ms in all, and its response serves a later one", async () => {
  const dns = await resolvedOnce();
  const start = dns.time.now();
  dns.delayMs = 5_000;
  dns.ip = NEW;
  for (let dials = 0; dials < 100; dials++) expect(await dns.resolve()).toEqual([OLD]);
  expect([dns.count, dns.time.now() - start]).toEqual([2, 200]);
  await dns.time.advance(5_000);
  expect([await dns.resolve(), dns.problem]).toEqual([[NEW], SLOW]);
});

test("a first look-up that is slow gives no address, and serves a later connection", async () => {
  const dns = new Dns();
  dns.delayMs = 5_000;
  expect([await dns.resolve(), dns.problem]).toEqual([[], SLOW]);
  await dns.time.advance(3_000);
  expect(await dns.resolve()).toEqual([OLD]);
});

test.each([
  ["EAI_AGAIN", "DNS look-up failed: EAI_AGAIN"],
  ["ENOTFOUND", "DNS does not know kv2 (ENOTFOUND)"],
])(
  "an address outlasts an hour of %s, and the report ends without a connection",
  async (code, problem) => {
    const dns = await resolvedOnce();
    dns.errorCode = code;
    await dns.resolve();
    await dns.time.advance(3_600_000);
    expect(await dns.resolve()).toEqual([OLD]);
    dns.errorCode = undefined;
    await dns.time.advance(16_000);
    expect([dns.count, dns.problem]).toEqual([3, problem]);
    await dns.time.advance(1);
    expect(dns.problem).toBeUndefined();
  },
);
