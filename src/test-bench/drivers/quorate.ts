import { hasCode, KvClient, KvError } from "../../client/client.ts";
import { limitsOf, type ClientCredentials } from "../../client/options.ts";
import type { Mode } from "../../core/buckets/bucket.ts";
import { startFlood, type StopFlood } from "../nemesis/flood.ts";
import type { Driver, Store, Target } from "../workload/driver.ts";
import { Etags } from "../workload/etags.ts";
import { WORKLOADS } from "../workload/workloads.ts";
import { DisruptionWatch } from "./quorate-disruption.ts";
import { QuorateInspector } from "./quorate-inspector.ts";
import { quorateConnection, type Endpoint, type TestBucket } from "./quorate-connection.ts";

const SIBLINGS = { blindWrites: "overwrite", siblingsMax: 32 } as const;
/**
 * The history must list every attempt that a failed write can have made, so the limit also applies during an outage.
 * The client's callers stand for separate processes, whose calls must overlap.
 */
export const RETRYING: { readonly attemptsMax: number; readonly ordered: false } = {
  ordered: false,
  attemptsMax: limitsOf({ endpoints: [] }).attemptsMax,
};
const VALUE_BYTES = 100;
/** Long enough for a majority to form again after the last fault was healed. */
const ADMIN_LIMITS = { timeoutMs: 20_000, attemptTimeoutMs: 5_000, attemptsMax: 20 } as const;

/** By default the cluster chooses: N is 3, or all members if there are fewer, and R and W are majorities. */
interface Sizes {
  readonly n?: number | undefined;
  readonly r?: number | undefined;
  readonly w?: number | undefined;
}

export interface QuorateOptions extends Sizes {
  readonly credentials?: ClientCredentials | undefined;
}

/** Tests a Quorate cluster in a scratch bucket, which `open` creates and `cleanUp` removes. */
export function quorateDriver(options: QuorateOptions = {}): Driver {
  return { name: "quorate", open: (target) => open(target, options) };
}

async function open(target: Target, { credentials, ...sizes }: QuorateOptions): Promise<Store> {
  const { endpoints: urls, namespace: name, timeoutMs } = target;
  const { mode, retries } = WORKLOADS.get(target.workload) ?? {};
  if (mode === undefined) throw new Error(`there is no workload '${target.workload}'`);
  const admin = new KvClient({ ...credentials, ...ADMIN_LIMITS, endpoints: urls });
  const clients = [admin];
  const close = async (): Promise<void> => {
    await Promise.all(clients.map((it) => it.close()));
  };
  try {
    const endpoints = await endpointsOf(urls, { timeoutMs }, (url) => {
      // One attempt, so that the history shows what each node responds. No batches or call order, which would tie
      // the start and end of independent operations together.
      const single = { attemptsMax: 1, autoBatch: false, ordered: false };
      const client = new KvClient({ ...credentials, ...single, endpoints: [url] });
      clients.push(client);
      return client;
    });
    const retrying =
      retries && retryingEndpoint(new KvClient({ ...credentials, ...RETRYING, endpoints: urls }));
    if (retrying !== undefined) clients.push(retrying.client);
    const watch = await DisruptionWatch.open(endpoints);
    const bucket = await createBucket(admin, { ...sizes, name, mode, timeoutMs });
    const store = storeOf(bucket, retrying === undefined ? endpoints : [retrying]);
    const flood = (): StopFlood => startFlood(urls, name, credentials);
    const isDisrupted = (nodes: readonly string[]): Promise<boolean> => watch.isDisrupted(nodes);
    const inspector = new QuorateInspector(endpoints, bucket);
    return {
      ...store,
      flood,
      isDisrupted,
      inspector,
      cleanUp: () => removeBucket(admin, name),
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** The whole cluster, behind a client with the settings {@link RETRYING}. */
export function retryingEndpoint(client: KvClient): Endpoint {
  return { node: undefined, client, attemptsMax: RETRYING.attemptsMax };
}

/** Names each endpoint after its node. @throws if none of them responds */
async function endpointsOf(
  urls: readonly string[],
  options: { readonly timeoutMs: number },
  connect: (url: string) => KvClient,
): Promise<readonly (Endpoint & { readonly url: string })[]> {
  const errors: unknown[] = [];
  const endpoints = await Promise.all(
    urls.map(async (url) => {
      const client = connect(url);
      const status = await client.admin
        .cluster(url, options)
        .catch((it: unknown) => void errors.push(it));
      return { node: status?.node ?? url, client, url };
    }),
  );
  if (errors.length === urls.length) throw errors[0];
  return endpoints;
}

interface NewBucket extends Sizes {
  readonly name: string;
  readonly mode: Mode;
  /** For requests that do not bring their own. */
  readonly timeoutMs: number;
  /** Enables the change feed. */
  readonly follow?: boolean;
}

/** @throws KvError if the bucket exists, which then stays as it is */
export async function createBucket(
  client: KvClient,
  { name, mode, timeoutMs, follow = false, ...sizes }: NewBucket,
): Promise<TestBucket> {
  // Creating a bucket is idempotent, so it would succeed on an existing one with the same properties.
  if (await exists(client, name)) {
    throw new KvError("bucket-exists", `bucket '${name}' exists, and a test uses only a new one`);
  }
  const siblings = mode === "siblings" ? SIBLINGS : undefined;
  const chosen = Object.fromEntries(Object.entries(sizes).filter(([, it]) => it !== undefined));
  const properties = { mode, ...chosen, ...siblings, ...(follow && { changes: "on" }) };
  const { n, r, w } = await client.admin.putBucket(name, properties, { expect: "absent" });
  const settings = { mode, n, r, w, ...(siblings && { siblings }) };
  return { name, settings, timeoutMs, valueBytes: VALUE_BYTES, etags: new Etags() };
}

async function exists(client: KvClient, name: string): Promise<boolean> {
  try {
    await client.admin.bucket(name);
    return true;
  } catch (error) {
    if (hasCode(error, "bucket-not-found")) return false;
    throw error;
  }
}

/** The bucket as seen through these endpoints. Their list may grow. */
export function storeOf(
  bucket: TestBucket,
  endpoints: readonly Endpoint[],
): Pick<Store, "bucket" | "connections"> {
  return {
    bucket: bucket.settings,
    get connections() {
      return endpoints.map((endpoint) => quorateConnection(endpoint, bucket));
    },
  };
}

async function removeBucket(client: KvClient, name: string): Promise<void> {
  try {
    await client.admin.removeBucket(name);
  } catch (error) {
    // An earlier attempt has removed it.
    if (!hasCode(error, "bucket-not-found")) throw error;
  }
}
