import type { NodeState } from "../cluster/playing-machine.ts";
import { storedValues } from "../cluster/stored-values.ts";
import type { Client } from "../clients/client.ts";
import type { VerdictTone } from "../verdicts/verdict.ts";
import type { Run } from "./run.ts";

export interface NodePicture {
  readonly number: number;
  readonly id: string;
  readonly state: NodeState;
  readonly isReplica: boolean;
  readonly aheadMs: number;
  readonly values: readonly string[];
  readonly client: ClientPicture;
}

export interface ClientPicture {
  readonly name: string;
  readonly doing: "read" | "write" | undefined;
  /** The client's last operation, and the tone of its verdict. */
  readonly last:
    | {
        readonly kind: "read" | "write";
        readonly values: readonly string[];
        readonly isFailed: boolean;
        readonly tone: VerdictTone;
      }
    | undefined;
}

export interface LinkPicture {
  readonly nodes: readonly [number, number];
  readonly isCut: boolean;
}

/** The visible state of the cluster at one moment, except for messages in flight. */
export interface Picture {
  readonly nodes: readonly NodePicture[];
  readonly links: readonly LinkPicture[];
  readonly r: number;
  readonly w: number;
  readonly hasWorkload: boolean;
  readonly isFull: boolean;
}

export function pictureOf(run: Run): Picture {
  const { clients, cluster, workload, isFull, sizes } = run;
  const { machines, replicas } = cluster;
  const nodes = clients.map((client, i): NodePicture => {
    const { disk, id, state, wallOffsetMs } = client.machine;
    const isReplica = replicas.includes(client.machine);
    const values = storedValues(disk);
    const drawn = clientPicture(client, run);
    return { number: i + 1, id, state, isReplica, aheadMs: wallOffsetMs, values, client: drawn };
  });
  const links = machines.flatMap((a, i) =>
    machines.slice(i + 1).map((b, j): LinkPicture => {
      return { nodes: [i + 1, i + j + 2], isCut: cluster.isCut(a, b) };
    }),
  );
  return { nodes, links, ...sizes, hasWorkload: workload.isRunning, isFull };
}

function clientPicture({ doing, last, name, number }: Client, { log }: Run): ClientPicture {
  if (last === undefined) return { name, doing, last };
  const verdict = log.entries.findLast((entry) => entry.verdict?.client === number)?.verdict;
  const { error, kind, values } = last;
  const isFailed = error !== undefined;
  return { name, doing, last: { kind, values, isFailed, tone: verdict?.tone ?? "quiet" } };
}
