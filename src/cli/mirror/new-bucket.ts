import { KvError } from "../../core/errors.ts";
import { CliError } from "../exit-code.ts";
import type { Output } from "../output/output.ts";
import { shellWord } from "../output/quoting.ts";
import type { MirrorClient } from "./mirror-client.ts";

/** At a site that sends its buckets to another, says that this new one is not among them. */
export async function warnIfUnmirrored(
  name: string,
  client: MirrorClient,
  output: Output,
): Promise<void> {
  // The bucket exists by now, so a failure of this query must not fail the command.
  const { mirrors } = await client.list().catch((error: unknown) => {
    if (error instanceof KvError || error instanceof CliError) return { mirrors: [] };
    throw error;
  });
  const sending = mirrors.find(({ role }) => role !== "target");
  if (sending === undefined || mirrors.some(({ bucket }) => bucket === name)) return;
  const twoWay = sending.role === "two-way" ? " --two-way" : "";
  await output.warn(
    `'${name}' has no mirror, so losing this site would lose its keys. To add one, run: kv mirror add ${name} --to ${shellWord(sending.peerUrls.join(","))}${twoWay}`,
  );
}
