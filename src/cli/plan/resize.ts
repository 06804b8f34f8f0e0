import type { BucketSettings, KvClient } from "../../client/client.ts";
import type { RequestOptions } from "../../client/calls/call-options.ts";
import { hasCode } from "../../core/errors.ts";
import type { Output } from "../output/output.ts";
import { makePlan, warnOfLowerN, type PlanContext } from "./make.ts";
import { printPlan } from "./show.ts";

interface Resized {
  readonly name: string;
  readonly properties: BucketSettings;
}

/** Shows what another N of a bucket would move, and changes nothing. @returns the exit code */
export function dryResize({ name, properties }: Resized, context: PlanContext): Promise<number> {
  return makePlan({ sizes: sizesOf(name, properties) }, context);
}

/** Shows what a change of N will move. Nodes that cannot preview it reject the change itself, so their error is ignored here. */
export async function previewResize(
  client: KvClient,
  output: Output,
  { name, properties, ...options }: Resized & RequestOptions,
): Promise<void> {
  if (properties.n === undefined || output.forPrograms) return;
  try {
    const { plan } = await client.admin.makePlan(
      { sizes: sizesOf(name, properties), dryRun: true },
      options,
    );
    await printPlan(output, plan);
    if (plan !== null) await output.data("\n");
    await warnOfLowerN(client, output, { plan, ...options });
  } catch (error) {
    if (!hasCode(error, "route-not-found", "upgrade-incomplete")) throw error;
  }
}

function sizesOf(name: string, { n = Number.NaN, r, w }: BucketSettings) {
  return { [name]: { n, ...(r !== undefined && { r }), ...(w !== undefined && { w }) } };
}
