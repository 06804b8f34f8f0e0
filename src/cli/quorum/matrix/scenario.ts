import { randomBytes } from "node:crypto";
import type { KvClient } from "../../../client/client.ts";
import { hasCode } from "../../../core/errors.ts";
import type { ClusterControl } from "../../../test-bench/nemesis/cluster-control.ts";
import { CHANGE_MS_MAX } from "../../key-options.ts";
import { openClient } from "../../open-client.ts";
import { errorLine, type Output } from "../../output/output.ts";
import { endpointsOf, type EndpointFlags } from "../../settings/global-flags.ts";
import { Probe, type Observation } from "./probe.ts";
import { awaitHealed, awaitPartition, chooseSides, retry } from "./sides.ts";
import {
  contradictionsOf,
  pairsOf,
  predict,
  type Behaviour,
  type Pair,
  type Shape,
} from "./theory.ts";

/** Its JSON form is stable. */
export interface MatrixRow extends Pair, Pick<Observation, "evidence"> {
  readonly observed: Behaviour;
  readonly predicted: Behaviour;
  readonly contradictions: readonly (keyof Behaviour)[];
}

export interface Matrix {
  /** The id of the node that was partitioned from the others. */
  readonly isolated: string;
  readonly rows: readonly MatrixRow[];
}

export interface Scenario {
  readonly shape: Shape;
  readonly connection: EndpointFlags;
  /** Its nodes are in the order of the endpoints. */
  readonly control: ClusterControl;
  /** The cluster is discarded afterwards, so its buckets need no removal. */
  readonly isTemporary: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Probes one scratch bucket per R/W pair under one partition. However it ends, it heals and removes the buckets. */
export async function runScenario(output: Output, scenario: Scenario): Promise<Matrix> {
  const { connection, control, isTemporary, shape, signal, timeoutMs } = scenario;
  const { n, mode } = shape;
  const pairs = pairsOf(shape);
  const options = { signal, timeoutMs };
  await using admin = await openClient(connection);
  const sides = await chooseSides(admin, endpointsOf(connection), { ...options, n });
  const isolated = sides.nodes.minority.id;
  // One node and one attempt, so that a result describes that side only.
  const open = (endpoints: string) => openClient({ ...connection, endpoints }, { attemptsMax: 1 });
  await using majority = await open(sides.nodes.majority.endpoint);
  await using minority = await open(sides.nodes.minority.endpoint);
  await using configurer = await openClient({
    ...connection,
    endpoints: sides.nodes.majority.endpoint,
  });
  const prefix = `test-matrix-${randomBytes(4).toString("hex")}`;
  const buckets: string[] = [];
  try {
    await output.note(
      `creating ${pairs.length} scratch bucket${pairs.length === 1 ? "" : "s"}, ${prefix}-*`,
    );
    const probes: { readonly pair: Pair; readonly probe: Probe }[] = [];
    for (const pair of pairs) {
      signal.throwIfAborted();
      const bucket = `${prefix}-r${pair.r}w${pair.w}`;
      const properties = {
        mode,
        n,
        ...(mode !== "strong" && { ...pair, readRepair: "blocking" }),
        ...(mode === "siblings" && { blindWrites: "sibling" }),
      };
      buckets.push(bucket);
      // Not interrupted: the removal could otherwise overtake the creation.
      await configurer.admin.putBucket(bucket, properties, { timeoutMs: CHANGE_MS_MAX });
      const probe = new Probe(
        { ...options, bucket, mode },
        { clients: { majority, minority }, retry: (request) => retry(request, signal) },
      );
      probes.push({ pair, probe });
    }
    await Promise.all(probes.map(({ probe }) => probe.prepare(isolated)));
    await output.note(
      `partitioning ${isolated}, and waiting for its configuration lease to expire`,
    );
    await control.inject("partition", control.nodes[sides.isolatedAt] ?? isolated);
    await awaitPartition(admin, sides, options);
    await Promise.all(probes.map(({ probe }) => probe.probe()));
    await output.note("healing, and reading back every acknowledged write");
    await control.healAll();
    await awaitHealed(admin, sides, options);
    const rows = probes.map(async ({ pair, probe }) => rowOf(pair, shape, await probe.verify()));
    return { isolated, rows: await Promise.all(rows) };
  } finally {
    try {
      // First, because a change of buckets waits for partitioned members.
      await control.close();
    } finally {
      if (!isTemporary) await removeBuckets(output, configurer, buckets);
    }
  }
}

function rowOf(
  pair: Pair,
  shape: Shape,
  { behaviour: observed, evidence }: Observation,
): MatrixRow {
  const predicted = predict(pair, shape);
  const contradictions = contradictionsOf(observed, predicted);
  return { ...pair, observed, predicted, contradictions, evidence };
}

/** Stops at the first failure, because each further one could take as long. */
async function removeBuckets(
  output: Output,
  client: KvClient,
  buckets: readonly string[],
): Promise<void> {
  for (const [at, bucket] of buckets.entries()) {
    try {
      await client.admin.removeBucket(bucket, { timeoutMs: CHANGE_MS_MAX });
    } catch (error) {
      if (hasCode(error, "bucket-not-found")) continue;
      const left = buckets.slice(at).join(", ");
      return output.warn(`${errorLine(error)}; remove these with \`kv bucket rm\`: ${left}`);
    }
  }
}
