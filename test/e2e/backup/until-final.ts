import type { KvClient } from "../../../src/client/client.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { waitFor } from "../../support/processes/real-kv.ts";

/** Waits until a new cluster has finalised its release, which change feeds require. */
export async function untilFinalised(
  { urls: [url = ""] }: Cluster,
  client: KvClient,
): Promise<void> {
  await waitFor("the new cluster to be finalised", async () => {
    const { upgrade } = await client.admin.cluster(url);
    return upgrade?.final ?? undefined;
  });
}
