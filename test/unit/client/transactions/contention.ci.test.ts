// `transact` against real nodes on virtual time. A stand-in for the client's connections hands each request to a node.
import { expect, test } from "vitest";
import { IncrementHistory } from "../../../../src/client/calls/increment-history.ts";
import { Failures } from "../../../../src/client/failures.ts";
import { limitsOf } from "../../../../src/client/options.ts";
import type { Call } from "../../../../src/client/sending/call.ts";
import type { Sender } from "../../../../src/client/sending/sender.ts";
import { Transactions } from "../../../../src/client/transactions/transactions.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { BatchItemParser } from "../../../../src/node/http/request/batch-items.ts";
import { parseOperations } from "../../../../src/node/http/request/transaction-items.ts";
import { batchBody } from "../../../../src/node/http/response/batch-body.ts";
import type { Operations } from "../../../../src/ports/operations.ts";
import type { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { timeOf } from "../../coordinator/transactions/load.ts";
import { openStrong, readAll } from "../../coordinator/transactions/support.ts";

const ACCOUNTS = Array.from({ length: 10 }, (_, at) => `account${at}`);

async function respond(node: Operations, { target, body }: Call<unknown>, timeoutMs: number) {
  const { keys, operations = keys.map((key: object) => ({ op: "get", ...key })) } = JSON.parse(
    utf8Text(body as Uint8Array) ?? "",
  );
  if (target !== "/v1/transaction") {
    const parser = new BatchItemParser({ writeId: undefined, attempt: undefined }, {});
    const items = operations.map((item: unknown, at: number) => parser.parse(item, at));
    return {
      status: keys ? 200 : 207,
      body: await batchBody(await node.batch({ items, timeoutMs }), ""),
    };
  }
  const request = { attempt: 1, timeoutMs, writeId: undefined };
  const { writeId } = await node.transact({ ...request, operations: parseOperations(operations) });
  return { status: 200, body: utf8(JSON.stringify({ writeId })) };
}

function connect(cluster: VirtualCluster, node: Operations): Transactions {
  const { time, rng } = cluster;
  const now = () => time.now();
  const sleep = (ms: number) => new Promise<void>((resolve) => void time.after(ms, resolve));
  const modules = { now, sleep, random: () => rng.fraction(), mintWriteId: () => "unused" };
  const perform = async (call: Call<unknown>) => {
    const begunAt = ((call.sharedStart ?? { begunAt: undefined }).begunAt ??= now());
    const response = await respond(node, call, Math.max(1, begunAt + call.timeoutMs - now()));
    return call.interpret({ ...response, headers: new Map() });
  };
  const sender = {
    limitedOperation: (run: () => unknown) => run(),
    // Each client runs one transaction at a time.
    hold: (_: object, run: (hold: object) => unknown) => run({ claim() {}, turn() {} }),
    abandoned: { precede: () => false, substituteFor() {} },
    onKeys: (_: unknown, __: object, read: () => unknown) => read(),
    waits: { wait: (work: unknown) => work },
    perform,
    performOnKey: perform,
  } as unknown as Sender;
  const failures = new Failures({ keysInErrors: true, plainErrors: false });
  const limits = limitsOf({ endpoints: [] });
  const increments = new IncrementHistory(limits);
  return new Transactions(limits, { ...modules, sender, failures, increments });
}

test("32 clients that transfer between 10 accounts all succeed within the default limits", async () => {
  const cluster = await openStrong();
  let rounds = 0;
  const transfer = async (number: number): Promise<void> => {
    const client = connect(cluster, cluster.node(1 + (number % 3)).operations);
    for (let done = 0; done < 4; done++) {
      const from = Math.floor(cluster.rng.fraction() * 10);
      const to = (from + 1 + Math.floor(cluster.rng.fraction() * 9)) % 10;
      const keys = [from, to].map((at) => `account${at}`);
      await client.transact(async (tx) => {
        rounds += 1;
        const entries = await Promise.all(keys.map((key) => tx.get(key)));
        for (const [at, key] of keys.entries())
          tx.put(key, String(Number(entries[at]?.text() ?? 0) + (at === 0 ? -1 : 1)));
      }, {});
    }
  };
  await cluster.run(Promise.all(Array.from({ length: 32 }, (_, number) => transfer(number))));
  expect(rounds).toBeLessThan(450);
  const balances = await cluster.run(readAll(cluster.node(1), ACCOUNTS));
  expect(balances.reduce((sum, text) => sum + Number(text ?? 0), 0)).toBe(0);
});

/** A shop whose buyers each have a client, read the stock, and write it with an order. */
async function openShop(latencyMs: number) {
  const cluster = await openStrong({ latencyMs });
  await cluster.run(cluster.node(1).put("stock", "1000"));
  const counts = { buyers: 0, rounds: 0 };
  const buy = (): Promise<void> => {
    const number = counts.buyers++;
    return connect(cluster, cluster.node(1 + (number % 3)).operations).transact(async (tx) => {
      counts.rounds += 1;
      tx.put("stock", `${Number((await tx.get("stock")).text()) - 1}`).put(`order/${number}`, "1");
    }, {});
  };
  return { cluster, counts, buy };
}

test("50 buyers of one key are served at two thirds of the rate of taking turns, in under 10 rounds each", async () => {
  const { cluster, counts, buy } = await openShop(1);
  let inTurnMs = 0;
  for (let left = 6; left > 0; left--) inTurnMs += (await timeOf(cluster, buy())) / 6;
  const crowdMs = await timeOf(cluster, Promise.all(Array.from({ length: 50 }, buy)));
  expect(crowdMs / 50).toBeLessThan(1.5 * inTurnMs);
  expect(counts.rounds).toBeLessThan(500);
});

test("the buyers whom a key cannot serve within their timeout get contention, and have bought nothing", async () => {
  const { cluster, buy } = await openShop(20);
  const ends = await cluster.run(Promise.allSettled(Array.from({ length: 40 }, buy)));
  const codes = ends.flatMap((end) => (end.status === "rejected" ? [end.reason.code] : []));
  expect(new Set(codes)).toEqual(new Set(["contention"]));
  expect(await cluster.run(readAll(cluster.node(1), ["stock"]))).toEqual([`${960 + codes.length}`]);
});

test("a function that takes 2.2 s commits after one conflict, within the default timeout", async () => {
  const { cluster } = await openShop(1);
  let rounds = 0;
  const slow = connect(cluster, cluster.node(1).operations).transact(async (tx) => {
    await tx.get("stock");
    if (++rounds === 1) await cluster.node(2).put("stock", "5");
    await new Promise<void>((resolve) => cluster.time.after(2_200, resolve));
    tx.put("stock", "4");
  }, {});
  await cluster.run(slow);
  expect(rounds).toBe(2);
});
