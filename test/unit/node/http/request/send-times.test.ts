import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { RequestDelay } from "../../../../../src/node/http/request/request-delay.ts";
import { SendTimes } from "../../../../../src/node/http/request/send-times.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

async function running() {
  const time = new VirtualTime({ drain });
  const clock = time.clock();
  const times = new SendTimes(clock);
  times.start();
  await time.advance(100_000);
  return {
    time,
    connect: (): PassThrough => {
      const socket = new PassThrough();
      times.connected(socket);
      return socket;
    },
    receive: () =>
      new RequestDelay({ now: clock.now(), sentAfter: 0, stallEndedAt: undefined }, times),
    respondOn: (socket: PassThrough) => times.responding(socket),
    ageOn: (socket: PassThrough) => clock.now() - times.sentAfter(socket),
    isAfterPause: () => times.isAfterPause(clock.now()),
    freeze: async (ms: number): Promise<void> => {
      clock.pause();
      await time.advance(ms);
      clock.resume();
    },
  };
}

test("a request on a new connection is at most 2 s old", async () => {
  const { ageOn, connect } = await running();
  expect(ageOn(connect())).toBeLessThanOrEqual(2_000);
});

test("a pause shows until the connections that piled up have been read", async () => {
  const { freeze, isAfterPause, time } = await running();
  expect(isAfterPause()).toBe(false);
  await freeze(3_000);
  expect(isAfterPause()).toBe(true);
  await time.advance(4_000);
  expect(isAfterPause()).toBe(true);
  await time.advance(2_000);
  expect(isAfterPause()).toBe(false);
});

test("a request is as old as the previous response on its connection, up to a minute", async () => {
  const { ageOn, connect, respondOn, time } = await running();
  const socket = connect();
  respondOn(socket);
  await time.advance(30);
  expect(ageOn(socket)).toBe(30);
  await time.advance(3_600_000);
  expect(ageOn(socket)).toBeLessThanOrEqual(62_000);
});

test("after an hour's freeze, old connections and those accepted in the next 5 s may hold requests of that age", async () => {
  const { ageOn, connect, freeze, respondOn, time } = await running();
  const old = connect();
  respondOn(old);
  await freeze(3_600_000);
  await time.advance(4_900);
  expect(Math.min(ageOn(old), ageOn(connect()))).toBeGreaterThan(3_600_000);
  await time.advance(2_200);
  expect(ageOn(connect())).toBeLessThanOrEqual(2_000);
});

test("a request is held up if it is read within 5 s of a stall of 300 ms", async () => {
  const { freeze, isAfterPause, receive, time } = await running();
  await freeze(150);
  expect(receive().isHeldUp).toBe(false);
  await freeze(300);
  expect([receive().isHeldUp, isAfterPause()]).toEqual([true, false]);
  await time.advance(4_900);
  expect(receive().isHeldUp).toBe(true);
  await time.advance(200);
  expect(receive().awaitClose()).toBeUndefined();
});

test("a request is held up after 300 ms in a queue, but not by its own slow upload", async () => {
  const { receive, time } = await running();
  const delay = receive();
  await time.advance(200);
  const endUpload = delay.beginClientWait();
  await time.advance(10_000);
  endUpload();
  expect(delay.isHeldUp).toBe(false);
  await time.advance(100);
  expect(delay.isHeldUp).toBe(true);
});

test("the writes of a request share one wait for its client's close, and another after each stall", async () => {
  const { freeze, receive, time } = await running();
  const delay = receive();
  for (const stallMs of [300, 400]) {
    await freeze(stallMs);
    const wait = delay.awaitClose();
    expect(wait).toBeDefined();
    expect(delay.awaitClose()).toBe(wait);
    await time.advance(100);
    expect(delay.awaitClose()).toBeUndefined();
  }
});
