import { setTimeout as sleep } from "node:timers/promises";
import { openStore } from "../clients/libraries.ts";
import { verifyingSession, type Store } from "../clients/store.ts";
import { leaderOf, type Etcd } from "../contenders/etcd.ts";
import type { KeySet } from "../load/keys.ts";
import { fillOver, offer } from "../load/loops.ts";
import type { Session } from "../load/session.ts";
import type { Op } from "../load/template.ts";
import type { Nodes } from "../release/lineup.ts";
import { etcdGateway, plainHttp, throughNginx } from "./callers.ts";

/** Storing this many also makes `KvClient` fetch its routing table. */
const KEYS = 400;
/** The load runs this long before the freeze, and again after it. */
const MARGIN_SECONDS = 3;

export interface Round {
  readonly nodes: Nodes;
  /** The index of the node to freeze. */
  readonly victim: number;
  readonly etcd: Etcd;
  readonly bucket: string;
  /** The duration of the freeze. */
  readonly seconds: number;
  /** Calls per second of each caller. */
  readonly rate: number;
}

export interface Call {
  readonly caller: string;
  readonly op: Op;
  readonly startedAt: number;
  readonly ms: number;
  readonly failure: string | undefined;
}

interface Caller {
  readonly name: string;
  readonly session: Session;
  readonly keySet: KeySet;
}

/**
 * Freezes one node and etcd's leader under load. The callers are new, so that none remembers an earlier freeze.
 *
 * @returns the calls that ended after the freeze began
 */
export async function runRound(round: Round): Promise<readonly Call[]> {
  const { nodes, victim, etcd, bucket, seconds } = round;
  const callers: Caller[] = [];
  const add = async (name: string, store: Store): Promise<void> => {
    const session = verifyingSession(store, () => {});
    const keySet = { prefix: `c${callers.length}-`, count: KEYS };
    callers.push({ name, session, keySet });
    await fillOver(session, keySet);
  };
  try {
    const options = { endpoints: nodes.urls };
    await add("healthy nodes", plainHttp(nodes.urls.toSpliced(victim, 1), bucket));
    await add(
      "`KvClient`",
      await openStore({ library: "KvClient", module: nodes.client, bucket, options }),
    );
    await add("nginx", await throughNginx(nodes.urls, bucket));
    const leader = etcd.urls.indexOf(await leaderOf(etcd.urls));
    await add("etcd's followers", await etcdGateway(etcd.urls.toSpliced(leader, 1)));
    const calls = Promise.all(callers.map((caller) => timedCalls(caller, round)));
    await sleep(MARGIN_SECONDS * 1_000);
    const frozenAt = performance.now();
    const pids = [nodes.pids[victim], etcd.pids[leader]].filter((pid) => pid !== undefined);
    for (const pid of pids) process.kill(pid, "SIGSTOP");
    await sleep(seconds * 1_000);
    for (const pid of pids) process.kill(pid, "SIGCONT");
    return (await calls).flat().filter(({ startedAt, ms }) => startedAt + ms >= frozenAt);
  } finally {
    await Promise.all(callers.map(({ session }) => session.close()));
  }
}

async function timedCalls(
  { name, session, keySet }: Caller,
  { seconds, rate }: Round,
): Promise<readonly Call[]> {
  const calls: Call[] = [];
  const send: Session["send"] = async (op, key) => {
    const startedAt = performance.now();
    const failure = await session.send(op, key);
    calls.push({ caller: name, op, startedAt, ms: performance.now() - startedAt, failure });
    return failure;
  };
  const load = {
    keySet,
    keys: "apart",
    getShare: 0.5,
    seconds: seconds + 2 * MARGIN_SECONDS,
  } as const;
  await offer({ ...session, send }, load, rate);
  return calls;
}
