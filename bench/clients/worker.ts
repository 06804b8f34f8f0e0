/** The process of one client. It responds to each job from `client-process.ts` with one message. */
import { on } from "node:events";
import { fillOver, saturate } from "../load/loops.ts";
import type { Client, Job } from "./client-process.ts";
import { EtcdGrpc } from "./etcd-grpc.ts";
import { openStore } from "./libraries.ts";
import { verifyingSession } from "./store.ts";

process.once("disconnect", () => process.exit());
const jobs = on(process, "message") as AsyncIterable<[Job]>;
const client = JSON.parse(process.env["BENCH_CLIENT"] ?? "") as Client;
let firstFailure: string | undefined;
const run = await open((why) => (firstFailure ??= why));

for await (const [job] of jobs) {
  const result = await run(job);
  if (firstFailure !== undefined) console.error(`${client.library}: ${firstFailure}`);
  firstFailure = undefined;
  process.send?.(result ?? {});
}

async function open(onFailure: (why: string) => void): Promise<(job: Job) => Promise<unknown>> {
  if (client.library === "gRPC") {
    const etcd = await EtcdGrpc.open(client, onFailure);
    return (job) => (job.kind === "fill" ? etcd.fill() : etcd.drive(job.load));
  }
  const session = verifyingSession(await openStore(client), onFailure);
  return (job) =>
    job.kind === "fill" ? fillOver(session, job.keySet) : saturate(session, job.load);
}
