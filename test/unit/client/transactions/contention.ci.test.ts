// `transact` against real nodes on virtual time. A stand-in for the client's connections hands each request to a node.
import { expect, test } from "vitest";
import { IncrementHistory } from "../../../../src/client/calls/increment-history.ts";
import { Failures } from "../../../../src/client/failures.ts";
import { limitsOf } from "../../../../src/client/options.ts";
import type { Call } from "../../../../src/client/sending/call.ts";
import type { CallRunner } from "../../../../src/client/sending/call-runner.ts";
import { Transactions } from "../../../../src/client/transactions/transactions.ts";
import { utf8, utf8Text } from "../../../../src/core/encoding/bytes.ts";
import { BatchItemParser } from "../../../../src/node/http/request/batch-items.ts";
import { parseOperations } from "../../../../src/node/http/request/transaction-items.ts";
import { batchBody } from "../../../../src/node/http/response/batch-body.ts";
import type { Operations } from "../../../../src/ports/operations.ts";
import type { VirtualCluster } from "../../../support/virtual/virtual-cluster.ts";
import { openStrong, readAll } from "../../coordinator/transactions/support.ts";

const ACCOUNTS = Array.from({ length: 10 }, (_, at) => `account${at}`);

async function respond(node: Operations, { target, body }: Call<unknown>, timeoutMs: number) {
  const { operations } = JSON.parse(utf8Text(body as Uint8Array) ?? "");
  if (target === "/v1/batch") {
    const parser = new BatchItemParser({ writeId: undefined, attempt: undefined }, {});
    const items = operations.map((item: unknown, at: number) => parser.parse(item, at));
    return { status: 207, body: await batchBody(await node.batch({ items, timeoutMs }), "") };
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
  const runner = {
    operation: (run: () => unknown) => run(),
    // Each client runs one transaction at a time.
    newKeyQueue: () => ({ run: (_: string, __: object, task: () => unknown) => task() }),
    afterWrites: (_: unknown, __: object, read: () => unknown) => read(),
    waits: { wait: (work: unknown) => work },
    perform,
    performOnKey: perform,
  } as unknown as CallRunner;
  const failures = new Failures({ keysInErrors: true, plainErrors: false });
  const limits = limitsOf({ endpoints: [] });
  const increments = new IncrementHistory(limits);
  return new Transactions(limits, { ...modules, runner, failures, increments });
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
