/** The process of one client library. It responds to each job from `client-process.ts` with one message. */
import { on } from "node:events";
import { fillOver, saturate } from "../load/loops.ts";
import type { Job } from "./client-process.ts";
import { openStore, type Connection } from "./libraries.ts";
import { verifyingSession } from "./store.ts";

process.once("disconnect", () => process.exit());
const jobs = on(process, "message") as AsyncIterable<[Job]>;
const connection = JSON.parse(process.env["BENCH_CONNECTION"] ?? "") as Connection;
let firstFailure: string | undefined;
const session = verifyingSession(await openStore(connection), (why) => (firstFailure ??= why));

for await (const [job] of jobs) {
  const result =
    job.kind === "fill" ? await fillOver(session, job.keySet) : await saturate(session, job.load);
  if (firstFailure !== undefined) console.error(`${connection.library}: ${firstFailure}`);
  firstFailure = undefined;
  process.send?.(result ?? {});
}
