/** What `npm run bench -- release` measures, and for how long. */
import { provideEtcd, type Etcd } from "../contenders/etcd.ts";
import { CONNECTIONS } from "../load/load.ts";
import { thisMachine } from "../machine.ts";
import { addBucket, provide, type Lineup } from "./lineup.ts";
import type { Part, ReleaseOptions } from "./options.ts";
import { NAMES, type Results, type Series } from "./results.ts";
import {
  GET,
  INSERT,
  measure,
  PUT,
  seriesOf,
  warmUp,
  YCSB_A,
  YCSB_B,
  type Driven,
  type Mix,
  type Sample,
  type Schedule,
} from "./rounds.ts";

const CALLS_IN_FLIGHT = 256;
const TURN_SECONDS = 1.5;
/** Per bucket, of which a cluster has two. It reaches its full speed after about 300,000 batched writes. */
const WARM_UP_WRITES = { batched: 150_000, single: 40_000, transactions: 10_000 } as const;
const QUICK_TURN_SECONDS = 0.2;
/** On two cores, three new nodes need about this long under load to compile their code. */
const NODE_WARM_UP_SECONDS = 20;
const CLIENT_WARM_UP_SECONDS = 1;
const TUNING = { rounds: 3, seconds: 0.5 } as const;
/** The difference between two releases is small, so it takes many short rounds to tell it from the machine's drift. */
const LONE = { connections: 1, roundsFactor: 3, seconds: 0.2, warmUpSeconds: 2 } as const;
const BATCHED = {
  connections: CALLS_IN_FLIGHT,
  roundsFactor: 1,
  seconds: 0.8,
  warmUpSeconds: 0.5,
} as const;

/** @param newLineup each series has its own servers, which stop before the next begins */
export async function run(options: ReleaseOptions, newLineup: () => Lineup): Promise<Results> {
  const has = (...parts: readonly Part[]): boolean =>
    parts.some((it) => options.parts.includes(it));
  // A missing program ends the run before it has measured anything.
  if (has("single")) provide("wrk");
  const versions = [
    ...(has("tls", "etcd", "clients", "txn") ? [`etcd ${provideEtcd()}`] : []),
    ...(has("tls") ? [`nginx ${provide("nginx")}`] : []),
    ...(has("clients")
      ? [`NATS ${provide("nats-server")}`, `Redis ${provide("redis-server")}`]
      : []),
  ];
  const machine = thisMachine();
  let series: Series = {};
  for (const [isWanted, measureIn] of [
    [has("tls"), withTls],
    [has("etcd", "clients", "txn"), concurrentCalls],
    [has("single"), singleRequests],
    [has("lone", "previous"), againstPrevious],
  ] as const) {
    if (!isWanted) continue;
    await using lineup = newLineup();
    series = { ...series, ...(await measureIn(lineup, options)) };
  }
  return { machine, options, versions, series };
}

/** One cluster of each store serves all loads of the performance page. */
async function withTls(lineup: Lineup, { rounds, quick }: ReleaseOptions): Promise<Series> {
  progress("TLS: starting");
  const credentials = await lineup.credentials();
  const etcd = await lineup.etcd(credentials);
  const nodes = await lineup.secureNodes(credentials);
  const grpc = await fastestGrpc(lineup, etcd, { mixes: [PUT, GET, YCSB_A, YCSB_B], quick });
  const clients = [
    await lineup.kvClient(NAMES.lww, nodes, "lww"),
    await lineup.kvClient(NAMES.strong, nodes, "strong"),
    grpc,
  ];
  const singles = [
    await lineup.https(NAMES.lww, nodes, "lww"),
    await lineup.https(NAMES.strong, nodes, "strong"),
    await lineup.gateway(NAMES.gateway, etcd),
  ];
  const etcd3 = lineup.etcd3(NAMES.etcd3, etcd);
  const proxiedNodes = await lineup.behindNginx(nodes, "generated", credentials);
  const proxied = [
    await lineup.https(NAMES.lww, proxiedNodes, "lww"),
    await lineup.https(NAMES.strong, proxiedNodes, "strong"),
    await lineup.gateway(NAMES.gateway, await lineup.behindNginx(etcd, "minimal", credentials)),
  ];
  progress("TLS: warming up");
  if (!quick) {
    await warmUp(clients, { writes: WARM_UP_WRITES.batched, connections: CALLS_IN_FLIGHT });
    await warmUp(singles, { writes: WARM_UP_WRITES.single, connections: CONNECTIONS });
    // Until now, only the first node has served single requests.
    await warmUp(proxied, { writes: WARM_UP_WRITES.single, connections: CONNECTIONS });
  }
  const seconds = quick ? QUICK_TURN_SECONDS : TURN_SECONDS;
  const mixByMix = async (
    contenders: readonly Driven[],
    mixes: readonly Mix[],
    connections: number,
  ): Promise<readonly Sample[]> => {
    const samples: Sample[] = [];
    for (const mix of mixes) {
      progress(`TLS: ${mix.name}, ${connections} in flight`);
      const schedule: Schedule = { mixes: [mix], rounds, seconds, connections };
      // This compiles the mix's own code, and reopens connections that were idle for too long.
      if (!quick) await measure(contenders, { ...schedule, rounds: 1, seconds: 2 * seconds });
      samples.push(...(await measure(contenders, schedule)));
    }
    return samples;
  };
  const series = {
    tlsProxied: await mixByMix(proxied, [PUT, GET], CONNECTIONS),
    tlsSingle: await mixByMix(singles, [PUT, GET], CONNECTIONS),
    tlsLone: await mixByMix(singles, [PUT, GET], 1),
    // New keys evict the others from the caches, so only a warm-up may follow them.
    tlsBatched: await mixByMix(
      [...clients, etcd3],
      [PUT, GET, YCSB_A, YCSB_B, INSERT],
      CALLS_IN_FLIGHT,
    ),
  };
  const transactions = [
    await lineup.requests(NAMES.transaction, nodes, "transaction"),
    lineup.grpc(NAMES.txn, etcd, grpc.urls, "Txn"),
  ];
  const writes = quick ? 0 : WARM_UP_WRITES.transactions;
  await warmUp(transactions, { writes, connections: CALLS_IN_FLIGHT });
  return { ...series, tlsTransactions: await mixByMix(transactions, [PUT], CALLS_IN_FLIGHT) };
}

/** All stores share one series of rounds, so that each has one rate. */
async function concurrentCalls(
  lineup: Lineup,
  { parts, rounds, quick }: ReleaseOptions,
): Promise<Series> {
  progress("concurrent calls: starting and warming up");
  const connections = CALLS_IN_FLIGHT;
  const contenders: Driven[] = [];
  const add = async (contender: Driven, seconds = CLIENT_WARM_UP_SECONDS): Promise<void> => {
    contenders.push(contender);
    if (quick) return;
    await measure([contender], { mixes: [PUT], rounds: 1, seconds, connections });
    await measure([contender], { mixes: [GET], rounds: 1, seconds: seconds / 5, connections });
  };
  const nodes = await lineup.nodes();
  await add(await lineup.kvClient(NAMES.strong, nodes, "strong"), NODE_WARM_UP_SECONDS / 2);
  await add(await lineup.kvClient(NAMES.lww, nodes, "lww"), NODE_WARM_UP_SECONDS);
  const etcd = await lineup.etcd();
  const grpc = await fastestGrpc(lineup, etcd, { mixes: [PUT, GET], quick });
  contenders.unshift(grpc);
  if (parts.includes("txn")) {
    await add(lineup.grpc(NAMES.txn, etcd, grpc.urls, "Txn"));
    await add(await lineup.requests(NAMES.unbatched, nodes, "put"), NODE_WARM_UP_SECONDS / 4);
    await add(
      await lineup.requests(NAMES.transaction, nodes, "transaction"),
      NODE_WARM_UP_SECONDS / 2,
    );
  }
  if (parts.includes("clients")) {
    await add(lineup.etcd3(NAMES.etcd3, etcd), 3);
    await add(await lineup.nats(NAMES.nats));
    await add(await lineup.redis(NAMES.redis));
    await add(await lineup.kvClient(NAMES.async, nodes, "async"));
  }
  progress("concurrent calls: measuring");
  const mixes = parts.includes("clients") ? [PUT, GET, YCSB_A, YCSB_B] : [PUT, GET];
  const seconds = quick ? QUICK_TURN_SECONDS : TURN_SECONDS;
  const samples: Sample[] = [];
  // A change of the cluster configuration can make `strong` keys prepare again, and the rounds measure the steady state.
  const rewritten = contenders.filter(({ name }) => name === NAMES.strong);
  if (!quick)
    await measure(rewritten, {
      mixes: [PUT],
      rounds: 1,
      seconds: NODE_WARM_UP_SECONDS,
      connections,
    });
  for (const mix of mixes)
    samples.push(...(await measure(contenders, { mixes: [mix], rounds, seconds, connections })));
  return { concurrent: samples };
}

interface EtcdLayout extends Driven {
  readonly urls: readonly string[];
}

/** Drives each of the mixes over the connections with which etcd is fastest at it, and any other over those of a PUT. */
async function fastestGrpc(
  lineup: Lineup,
  etcd: Etcd,
  { mixes, quick }: { readonly mixes: readonly Mix[]; readonly quick: boolean },
): Promise<EtcdLayout> {
  const { leader, members } = etcd.grpc;
  const layouts = Object.entries({
    "one connection to the leader": [leader],
    "eight connections to the leader": Array.from({ length: 8 }, () => leader),
    "one connection to each member": members,
    "four connections to each member": members.flatMap((url) => [url, url, url, url]),
  }).map(([name, urls]): EtcdLayout => ({ ...lineup.grpc(name, etcd, urls), urls }));
  const length = quick ? { rounds: 1, seconds: QUICK_TURN_SECONDS } : TUNING;
  const schedule = { ...length, mixes, connections: CALLS_IN_FLIGHT };
  const samples = await measure(layouts, schedule);
  const fastest = (mix: Mix): EtcdLayout => {
    const rateOf = ({ name }: Driven): number =>
      Math.max(...seriesOf(samples, { contender: name, mix: mix.name }).map((it) => it.perSecond));
    for (const one of layouts)
      console.error(`  etcd, ${one.name}: ${rateOf(one).toFixed(0)} ${mix.name}/s`);
    return layouts.reduce((best, layout) => (rateOf(layout) > rateOf(best) ? layout : best));
  };
  const writes = fastest(PUT);
  const others = new Map(mixes.filter((mix) => mix !== PUT).map((mix) => [mix, fastest(mix)]));
  return {
    ...writes,
    name: NAMES.grpc,
    drive: (turn) => (others.get(turn.mix) ?? writes).drive(turn),
  };
}

async function singleRequests(lineup: Lineup, { rounds, quick }: ReleaseOptions): Promise<Series> {
  progress("single requests");
  const nodes = await lineup.nodes();
  const contenders = [await lineup.wrkOnBareServer(NAMES.bare)];
  const buckets = ["lww", "strong", "siblings", "feed"] as const;
  for (const bucket of buckets) await addBucket(nodes, bucket);
  for (const bucket of buckets) contenders.push(await lineup.wrk(NAMES[bucket], nodes, bucket));
  // wrk runs for whole seconds.
  const schedule = { mixes: [PUT, GET], seconds: 1, connections: CONNECTIONS };
  if (!quick) await measure(contenders, { ...schedule, rounds: 1 });
  return { single: await measure(contenders, { ...schedule, rounds }) };
}

/** Both clusters are new, so that they have had the same load to compile their code. */
async function againstPrevious(
  lineup: Lineup,
  { parts, rounds, quick, before }: ReleaseOptions,
): Promise<Series> {
  progress("previous release: starting");
  const [nodes, old] = [await lineup.nodes(), await lineup.nodesAt(before)];
  // `strong` goes last, because in 0.8.0 creating a bucket makes all its keys prepare again.
  const contenders = [
    await lineup.kvClient(NAMES.lww, nodes, "lww"),
    await lineup.kvClient(NAMES.lwwBefore, old, "lww"),
    await lineup.kvClient(NAMES.strong, nodes, "strong"),
    await lineup.kvClient(NAMES.strongBefore, old, "strong"),
  ];
  const inRounds = async ({
    roundsFactor,
    warmUpSeconds,
    ...turn
  }: typeof LONE | typeof BATCHED): Promise<readonly Sample[]> => {
    progress(`previous release: ${turn.connections} in flight`);
    const schedule = { ...turn, mixes: [PUT, GET] };
    if (quick) return measure(contenders, { ...schedule, rounds });
    await measure(contenders, { ...schedule, rounds: 1, seconds: warmUpSeconds });
    return measure(contenders, { ...schedule, rounds: rounds * roundsFactor });
  };
  if (!parts.includes("previous")) return { lone: await inRounds(LONE) };
  const writes = quick ? 0 : WARM_UP_WRITES.batched;
  await warmUp(contenders, { writes, connections: CALLS_IN_FLIGHT });
  return { batched: await inRounds(BATCHED), lone: await inRounds(LONE) };
}

function progress(step: string): void {
  console.error(`${process.uptime().toFixed(0)} s: ${step}`);
}
