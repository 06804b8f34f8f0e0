import type { Cluster } from "../../test/support/processes/cluster.ts";
import { needsFsyncFaults, slowFsyncs } from "../../test/jepsen-like/nemesis/fsync.ts";
import { keySetOf } from "../load/keys.ts";
import { quorateTarget } from "../contenders/quorate.ts";
import { openHttpSession } from "../load/http-session.ts";
import { offer } from "../load/loops.ts";

const FSYNC_MS = 20;
const BURST = 10;
/** Large values: a few hundred fill a LevelDB memtable, which triggers compactions. */
const COMPACTED_BYTES = 16_384;
const COMPACTED_PER_SECOND = 100;
const COMPACTING_CONNECTIONS = 8;

/** A disturbance applied to a cluster while its latency is measured. */
export interface Trouble {
  readonly name: string;
  /** Multiplies the load during the disturbance. */
  readonly factor: number;
  /** What the disturbance requires of the machine. */
  readonly needs?: { readonly what: string; readonly met: () => boolean };
  /** Starts the disturbance. Disposing of the result ends it. */
  begin(cluster: Cluster, seconds: number): Promise<AsyncDisposable>;
}

export const TROUBLES: readonly Trouble[] = [
  { name: "nothing", factor: 1, begin: () => Promise.resolve(undoneBy(() => undefined)) },
  {
    name: "a replica is paused",
    factor: 1,
    async begin(cluster) {
      const node = cluster.node("n3");
      node.pause();
      return undoneBy(() => node.resume());
    },
  },
  {
    name: `each fsync of a replica takes ${FSYNC_MS} ms longer`,
    factor: 1,
    needs: { what: "strace, and permission to trace processes", met: needsFsyncFaults },
    begin: (cluster) => slowFsyncs(cluster.node("n3").pid, { delayMs: FSYNC_MS }),
  },
  {
    name: "LevelDB compacts on all replicas",
    factor: 1,
    async begin(cluster, seconds) {
      const [url = ""] = cluster.urls;
      const target = quorateTarget(url, { quorum: "quorum", valueBytes: COMPACTED_BYTES });
      const session = openHttpSession(target, COMPACTING_CONNECTIONS);
      const keySet = keySetOf(COMPACTED_BYTES);
      const load = { keySet, keys: "uniform", getShare: 0, seconds } as const;
      const written = offer(session, load, COMPACTED_PER_SECOND);
      return undoneBy(async () => {
        await written;
        await session.close();
      });
    },
  },
  {
    name: `a burst of ${BURST} times the load`,
    factor: BURST,
    begin: () => Promise.resolve(undoneBy(() => undefined)),
  },
];

function undoneBy(undo: () => Promise<void> | void): AsyncDisposable {
  return { [Symbol.asyncDispose]: async () => undo() };
}
