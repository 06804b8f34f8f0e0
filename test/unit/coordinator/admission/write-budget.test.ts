import { describe, expect, test } from "vitest";
import { WriteBudget } from "../../../../src/coordinator/admission/write-budget.ts";
import { KvError } from "../../../../src/core/errors.ts";
import { sleep } from "../../../../src/ports/clock.ts";
import { RecordingTelemetry } from "../../../../src/testing/recording-telemetry.ts";
import { VirtualTime } from "../../../../src/testing/virtual-clock.ts";
import { drain, failureOf } from "../../../support/virtual/virtual-cluster.ts";

const MiB = 1024 * 1024;

/** Writes of 1 MiB on disks that share `bytesPerMs`. */
function world(bytesPerMs: number) {
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const telemetry = new RecordingTelemetry();
  const options = { requestTimeoutMs: 2_000, requestTimeoutMaxMs: 30_000 };
  const room = new WriteBudget(options, { clock, telemetry });
  const tookMs: number[] = [];
  const given: (number | undefined)[] = [];
  let diskFreeAt = 0;
  const put = (timeoutMs?: number, bytes = MiB): Promise<void> =>
    room.run({ size: bytes, timeoutMs, refused: "not-applied" }, async (leftMs) => {
      given.push(leftMs);
      const begun = clock.now();
      diskFreeAt = Math.max(diskFreeAt, begun) + bytes / bytesPerMs;
      await sleep(clock, diskFreeAt - begun);
      tookMs.push(clock.now() - begun);
    });
  return { time, telemetry, room, put, tookMs, given };
}

describe("large values that come at once", () => {
  test.each([4, 20, 200])(
    "64 of 1 MiB on disks of %i MiB/s: all are stored, none of the later ones near its deadline of 2 s",
    async (speed) => {
      const { time, put, tookMs, telemetry } = world((speed * MiB) / 1_000);
      await time.settled(Promise.all(Array.from({ length: 64 }, () => put())), {
        withinMs: 40_000,
      });
      expect(Math.max(...tookMs.slice(16))).toBeLessThan(1_000);
      expect(telemetry.count("refused", "writeRoomBytesMax")).toBe(0);
    },
  );

  test("a timeout that the client has set includes the wait; the node's own begins with the write", async () => {
    const { time, put, given, telemetry } = world(MiB / 400);
    const first = Array.from({ length: 8 }, () => put());
    const [late, patient] = [failureOf(put(300)), put(20_000)];
    expect(await time.settled(late)).toMatchObject({
      code: "overloaded",
      outcome: "not-applied",
      data: { retryAfterMs: 1_000 },
    });
    expect(time.now()).toBe(300);
    expect(telemetry.count("refused", "writeRoomBytesMax")).toBe(1);
    await time.settled(Promise.all([...first, patient]));
    expect(given.slice(0, 8)).toEqual(Array.from({ length: 8 }, () => undefined));
    expect(given[8]).toBeLessThan(20_000);
  });

  test("writes that are refused at once make no room for more", async () => {
    const { time, room, put, given } = world(MiB / 400);
    const refused = { size: MiB, timeoutMs: undefined, refused: "not-applied" } as const;
    const failures = Array.from({ length: 32 }, () =>
      failureOf(room.run(refused, () => Promise.reject(new KvError("write-unavailable", "")))),
    );
    await time.settled(Promise.all(failures));
    const writes = Array.from({ length: 8 }, () => put());
    expect(given.length).toBe(2);
    await time.settled(Promise.all(writes));
  });

  test("a quick batch after slow writes makes room for as much again, not for everything", async () => {
    const { time, room, put, given } = world(MiB / 600);
    for (let slow = 0; slow < 2; slow++) await time.settled(put());
    const batch = { size: 4 * MiB, timeoutMs: undefined, refused: "not-applied" } as const;
    await time.settled(room.run(batch, () => Promise.resolve()));
    const before = given.length;
    const writes = Array.from({ length: 16 }, () => put());
    expect(given.length - before).toBe(5);
    await time.settled(Promise.all(writes), { withinMs: 40_000 });
  });

  test("small values never wait for large ones", async () => {
    const { time, put, given } = world(MiB / 400);
    const large = Array.from({ length: 20 }, () => put());
    const before = given.length;
    const small = put(300, 16 * 1024);
    expect(given.length).toBe(before + 1);
    await time.settled(Promise.all([...large, small]));
  });
});
