import type { RequestOptions } from "../../client/calls/call-options.ts";
import type { KvClient } from "../../client/client.ts";
import { partsOf, type Grant } from "../../core/access/grants.ts";
import { hasCode, KvError } from "../../core/errors.ts";
import { namesText } from "../../health/names.ts";
import type { Output } from "../output/output.ts";

/** Names the users who are granted this new bucket. A grant is for a name, so it can precede its bucket. */
export async function warnOfGrants(
  bucket: string,
  {
    client,
    output,
    ...options
  }: RequestOptions & { readonly client: KvClient; readonly output: Output },
): Promise<void> {
  const list = await client.admin.users(options).catch(async (error: unknown) => {
    if (!(error instanceof KvError)) throw error;
    // A proxy does not forward the route.
    if (!hasCode(error, "route-not-found"))
      await output.warn(
        `cannot tell who may use the name '${bucket}' (${error.message}): check \`kv user ls\``,
      );
    return undefined;
  });
  if (list === undefined) return;
  const names = list.users
    .filter(({ grants }) => grants?.some((grant) => partsOf(grant as Grant).bucket === bucket))
    .map(({ name }) => name);
  if (names.length > 0)
    await output.warn(
      `these users may use any bucket named '${bucket}': ${namesText(names)}. To end that, run \`kv user rm NAME\` or \`kv user set NAME --remove-grant GRANT\``,
    );
  if (list.nodesWithFile.length > 0)
    await output.note(
      `the users file on ${list.nodesWithFile.join(", ")} may grant the name '${bucket}'`,
    );
}
