/** What `npm run bench -- release` measures, and for how long. The whole run takes about eight minutes on two cores. */
import { provideEtcd, type Etcd } from "../contenders/etcd.ts";
import { CONNECTIONS } from "../load/load.ts";
import { thisMachine } from "../machine.ts";
import { provide, type Lineup } from "./lineup.ts";
import type { Part, ReleaseOptions } from "./options.ts";
import { NAMES, type Results } from "./results.ts";
import {
  GET,
  measure,
  PUT,
  seriesOf,
  YCSB_A,
  type Driven,
  type Mix,
  type Sample,
  type Schedule,
} from "./rounds.ts";

const CALLS_IN_FLIGHT = 256;
const TURN_SECONDS = 1.5;
const QUICK_TURN_SECONDS = 0.2;
/** On two cores, three new nodes need about this long under load to compile their code. */
const NODE_WARM_UP_SECONDS = 20;
const CLIENT_WARM_UP_SECONDS = 1;
const TUNING = { rounds: 3, seconds: 0.5 } as const;
/** The difference between two releases is small, so it takes many short rounds to tell it from the machine's drift. */
const LONE = { roundsFactor: 3, seconds: 0.2, warmUpSeconds: 2 } as const;

/** @param newLineup each series has its own servers, which stop before the next begins */
export async function run(options: ReleaseOptions, newLineup: () => Lineup): Promise<Results> {
  const has = (...parts: readonly Part[]): boolean =>
    parts.some((it) => options.parts.includes(it));
  // A missing program ends the run before it has measured anything.
  if (has("single")) provide("wrk");
  const versions = [
    ...(has("etcd", "clients", "txn") ? [`etcd ${provideEtcd()}`] : []),
    ...(has("clients")
      ? [`NATS ${provide("nats-server")}`, `Redis ${provide("redis-server")}`]
      : []),
  ];
  const machine = thisMachine();
  const inLineup = async <T>(
    series: (lineup: Lineup, options: ReleaseOptions) => Promise<T>,
  ): Promise<T> => {
    await using lineup = newLineup();
    return await series(lineup, options);
  };
  const { samples = [], etcdLayout } = has("etcd", "clients", "txn", "previous")
    ? await inLineup(concurrentCalls)
    : {};
  const single = has("single") ? await inLineup(singleRequests) : [];
  const lone = has("lone") ? await inLineup(loneCalls) : [];
  return { machine, options, versions, etcdLayout, series: { concurrent: samples, single, lone } };
}

/** All stores share one series of rounds, so that each has one rate on the page. */
async function concurrentCalls(
  lineup: Lineup,
  { parts, rounds, quick, before }: ReleaseOptions,
): Promise<Pick<Results, "etcdLayout"> & { readonly samples: readonly Sample[] }> {
  console.error("concurrent calls: starting and warming up");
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
  if (parts.includes("previous")) {
    const old = await lineup.nodesAt(before);
    await add(await lineup.kvClient(NAMES.strongBefore, old, "strong"), NODE_WARM_UP_SECONDS / 2);
    await add(await lineup.kvClient(NAMES.lwwBefore, old, "lww"), NODE_WARM_UP_SECONDS);
  }
  let etcdLayout: Results["etcdLayout"];
  if (parts.some((part) => part === "etcd" || part === "clients" || part === "txn")) {
    const etcd = await lineup.etcd();
    const { reads, writes } = await tuneEtcd(
      lineup,
      etcd,
      quick ? { rounds: 1, seconds: QUICK_TURN_SECONDS } : TUNING,
    );
    etcdLayout = { reads: reads.name, writes: writes.name };
    contenders.unshift({
      name: NAMES.grpc,
      pids: etcd.pids,
      drive: (turn) => (turn.mix === GET ? reads : writes).drive(turn),
    });
    if (parts.includes("txn")) {
      await add(lineup.grpc(NAMES.txn, etcd, writes.urls, "Txn"));
      await add(await lineup.requests(NAMES.unbatched, nodes, "put"), NODE_WARM_UP_SECONDS / 4);
      await add(
        await lineup.requests(NAMES.transaction, nodes, "transaction"),
        NODE_WARM_UP_SECONDS / 2,
      );
    }
    if (parts.includes("clients")) await add(lineup.etcd3(NAMES.etcd3, etcd), 3);
  }
  if (parts.includes("clients")) {
    await add(await lineup.nats(NAMES.nats));
    await add(await lineup.redis(NAMES.redis));
    await add(await lineup.kvClient(NAMES.async, nodes, "async"));
    const secure = await lineup.secureNodes();
    await add(await lineup.kvClient(NAMES.tls, secure, "lww"), NODE_WARM_UP_SECONDS);
  }
  console.error("concurrent calls: measuring");
  const mixes = parts.includes("clients") ? [PUT, GET, YCSB_A] : [PUT, GET];
  const seconds = quick ? QUICK_TURN_SECONDS : TURN_SECONDS;
  const samples: Sample[] = [];
  // Creating a bucket makes every `strong` key prepare again, and in 0.7.0 so does each minute. The rounds measure the
  // steady state, so these keys are written just before the first round.
  const strong: readonly string[] = [NAMES.strong, NAMES.strongBefore];
  const rewritten = contenders.filter(({ name }) => strong.includes(name));
  if (!quick)
    await measure(rewritten, {
      mixes: [PUT],
      rounds: 1,
      seconds: NODE_WARM_UP_SECONDS,
      connections,
    });
  for (const mix of mixes)
    samples.push(...(await measure(contenders, { mixes: [mix], rounds, seconds, connections })));
  return { samples, etcdLayout };
}

interface EtcdLayout extends Driven {
  readonly urls: readonly string[];
}

/** Finds the connections with which etcd is fastest on this machine. */
async function tuneEtcd(
  lineup: Lineup,
  etcd: Etcd,
  length: Pick<Schedule, "rounds" | "seconds">,
): Promise<Record<"reads" | "writes", EtcdLayout>> {
  const layouts = Object.entries({
    "one connection to the leader": [etcd.url],
    "eight connections to the leader": Array.from({ length: 8 }, () => etcd.url),
    "one connection to each member": etcd.urls,
    "four connections to each member": etcd.urls.flatMap((url) => [url, url, url, url]),
  }).map(([name, urls]): EtcdLayout => ({ ...lineup.grpc(name, etcd, urls), urls }));
  const schedule = { ...length, mixes: [PUT, GET], connections: CALLS_IN_FLIGHT };
  const samples = await measure(layouts, schedule);
  const fastest = (mix: Mix): EtcdLayout => {
    const rateOf = ({ name }: Driven): number =>
      Math.max(...seriesOf(samples, { contender: name, mix: mix.name }).map((it) => it.perSecond));
    for (const one of layouts)
      console.error(`  etcd, ${one.name}: ${rateOf(one).toFixed(0)} ${mix.name}/s`);
    return layouts.reduce((best, layout) => (rateOf(layout) > rateOf(best) ? layout : best));
  };
  return { writes: fastest(PUT), reads: fastest(GET) };
}

async function singleRequests(
  lineup: Lineup,
  { rounds, quick }: ReleaseOptions,
): Promise<readonly Sample[]> {
  console.error("single requests");
  const nodes = await lineup.nodes();
  const contenders = [await lineup.wrkOnBareServer(NAMES.bare)];
  for (const bucket of ["lww", "strong", "siblings", "feed"] as const)
    contenders.push(await lineup.wrk(NAMES[bucket], nodes, bucket));
  // wrk runs for whole seconds.
  const schedule = { mixes: [PUT, GET], seconds: 1, connections: CONNECTIONS };
  if (!quick) await measure(contenders, { ...schedule, rounds: 1 });
  return measure(contenders, { ...schedule, rounds });
}

/** Both clusters are new, so that they have had the same load to compile their code. */
async function loneCalls(
  lineup: Lineup,
  { rounds, quick, before }: ReleaseOptions,
): Promise<readonly Sample[]> {
  console.error("lone calls");
  const [nodes, old] = [await lineup.nodes(), await lineup.nodesAt(before)];
  const contenders = [
    await lineup.kvClient(NAMES.strong, nodes, "strong"),
    await lineup.kvClient(NAMES.strongBefore, old, "strong"),
    await lineup.kvClient(NAMES.lww, nodes, "lww"),
    await lineup.kvClient(NAMES.lwwBefore, old, "lww"),
  ];
  const schedule = { mixes: [PUT, GET], connections: 1, seconds: LONE.seconds };
  if (quick) return measure(contenders, { ...schedule, rounds });
  await measure(contenders, { ...schedule, rounds: 1, seconds: LONE.warmUpSeconds });
  return measure(contenders, { ...schedule, rounds: rounds * LONE.roundsFactor });
}
