import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import process from "node:process";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { ClientListener } from "../../src/node/http/client-listener.ts";
import { SendTimes } from "../../src/node/http/request/send-times.ts";
import { closeServer, listen } from "../../src/node/io/listen.ts";
import type { RawConnection } from "../../src/node/io/raw-connections.ts";
import { systemClock } from "../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../src/simulation/adapters/recording-telemetry.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/processes/free-ports.ts";

async function openListener(
  connectionsMax = 1_000,
  queue = (connection: RawConnection): void => connection.begin(),
) {
  const [port = 0] = await freePorts(1);
  const address = { host: "127.0.0.1", port };
  const telemetry = new RecordingTelemetry();
  const served = new Set<Socket>();
  let turn: { accepted: number } | undefined;
  let perTurnMax = 0;
  const serve = (socket: Socket): void => {
    if (turn === undefined) setImmediate(() => (turn = undefined));
    turn ??= { accepted: 0 };
    perTurnMax = Math.max(perTurnMax, (turn.accepted += 1));
    served.add(socket);
    socket.once("close", () => served.delete(socket)).write("hello");
    socket.resume();
  };
  const arrival = () => new SendTimes(systemClock).share();
  const modules = { arrival, queue, serve, telemetry, workers: undefined };
  const listener = new ClientListener(connectionsMax, modules);
  await listener.listen(address);
  onTestFinished(() => listener.close());

  /** Connects that many clients at once, and then disconnects them. */
  const burst = async (count: number) => {
    perTurnMax = 0;
    const clients = Array.from({ length: count }, () => connect(address));
    const greeted = await Promise.all(
      clients.map(
        (client) =>
          new Promise<boolean>((resolve) => {
            client.once("data", () => resolve(true)).once("close", () => resolve(false));
          }),
      ),
    );
    const closed = [...served].map((socket) => once(socket, "close"));
    for (const client of clients) client.destroy();
    await Promise.all(closed);
    return { greeted: greeted.filter(Boolean).length, perTurnMax };
  };
  const awaitCopies = () =>
    eventually(async () => expect((await burst(64)).perTurnMax).toBeGreaterThanOrEqual(32));
  return { address, awaitCopies, burst, listener, telemetry };
}

test("a listener that is in use accepts 32 connections per turn of the event loop, and loses none", async () => {
  const { burst } = await openListener();
  const greeted = new Set<number>();
  await eventually(async () => {
    const result = await burst(100);
    greeted.add(result.greeted);
    expect(result.perTurnMax).toBe(32);
  });
  expect([...greeted]).toEqual([100]);
});

test("connections count as backlogged only if they fill a turn", async () => {
  const { awaitCopies, burst, listener } = await openListener();
  await awaitCopies();
  const backloggedOf = async (count: number): Promise<number> => {
    await nextTurn();
    const before = listener.accepts;
    await burst(count);
    await nextTurn();
    expect(listener.accepts.all - before.all).toBe(count);
    return listener.accepts.backlogged - before.backlogged;
  };
  expect(await backloggedOf(20)).toBe(0);
  await eventually(async () => expect(await backloggedOf(100)).toBe(96));
});

test("the limit of 40 connections holds for all descriptors together", async () => {
  const { awaitCopies, burst, telemetry } = await openListener(40);
  await awaitCopies();
  const refused = () => telemetry.count("refused", "clientConnectionsMax");
  const before = refused();
  expect((await burst(100)).greeted).toBe(40);
  expect(refused() - before).toBe(60);
});

test("a queued connection counts towards the limit until it is reset, and can begin later", async () => {
  const queued: RawConnection[] = [];
  const { address } = await openListener(2, (one) => void queued.push(one));
  /** Resolves with the greeting, or the code of the error. */
  const open = (): Promise<unknown> =>
    new Promise((resolve) => {
      const client = connect(address);
      client.once("error", (error) => resolve("code" in error && error.code));
      client.once("close", () => resolve("closed"));
      client.once("data", (data) => {
        client.destroy();
        resolve(String(data));
      });
    });
  const enqueue = async () => {
    const [end, count] = [open(), queued.length];
    await eventually(() => expect(queued).toHaveLength(count + 1));
    return { end, connection: queued[count] };
  };
  const [first, second] = [await enqueue(), await enqueue()];
  expect(first.connection?.address()).toBe("127.0.0.1");
  expect(await open()).toBe("closed");
  first.connection?.reset();
  expect(await first.end).toBe("ECONNRESET");
  const third = await enqueue();
  second.connection?.begin();
  expect(await second.end).toBe("hello");
  third.connection?.begin();
  expect(await third.end).toBe("hello");
});

test.each(["while", "after"])("closing frees the port %s the copies are made", async (when) => {
  const { address, awaitCopies, burst, listener, telemetry } = await openListener();
  await (when === "while" ? burst(32) : awaitCopies());
  await listener.close();
  const successor = createServer();
  await listen(successor, address);
  await closeServer(successor);
  expect(telemetry.lines).toEqual([]);
});

test.each(["/usr/bin/false", "/dev/null"])(
  "if %s is in the place of Node.js, the listener warns, keeps accepting, and tries again later",
  async (program) => {
    const { awaitCopies, burst, telemetry } = await openListener();
    const { execPath } = process;
    process.execPath = program;
    const first = await burst(32).finally(() => (process.execPath = execPath));
    expect(first.greeted).toBe(32);
    await eventually(() => expect(telemetry.lines).toMatchObject([{ level: "warn" }]));
    await awaitCopies();
  },
);
