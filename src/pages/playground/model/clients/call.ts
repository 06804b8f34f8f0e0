import { KvError } from "../../../../core/errors.ts";
import type { Operations } from "../../../../ports/operations.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { PlayingMachine } from "../cluster/playing-machine.ts";
import type { Saying } from "../cluster/saying.ts";

/** The request timeout on the node, and the extra time that the client waits for the response. */
export const TIMEOUT_MS = 1_000;
const PATIENCE_MS = 100;

export interface Call<T> {
  /** The client's name, as used in `Flight`. */
  readonly client: string;
  readonly machine: PlayingMachine;
  readonly saying: Saying;
  readonly perform: (operations: Operations) => Promise<T>;
  /** Describes the response message. */
  readonly answer: (result: T) => Saying;
}

/**
 * Sends a client request to one node, with simulated latency in both directions.
 *
 * @throws KvError from the node, or `unreachable` if it does not respond
 */
export function call<T>(cluster: Cluster, asked: Call<T>): Promise<T> {
  const { client, machine, saying, perform, answer } = asked;
  const { time } = cluster;
  return new Promise((resolve, reject) => {
    let isOver = false;
    const end = (settle: () => void): void => {
      if (isOver) return;
      isOver = true;
      late.cancel();
      forget();
      settle();
    };
    const fail = (detail: string, outcome: "not-applied" | "unknown"): void =>
      end(() => reject(new KvError("unreachable", `${machine.id} ${detail}`, { outcome })));
    const reply = (said: Saying, settle: () => void): void => {
      if (!isOver)
        travel(cluster, { from: machine.id, to: client, saying: said }, () => end(settle));
    };
    const late = time.after(TIMEOUT_MS + PATIENCE_MS, () =>
      fail("did not respond in time", "unknown"),
    );
    let forget = (): void => {};
    travel(cluster, { from: client, to: machine.id, saying }, () => {
      if (machine.node === undefined) return fail("is down", "not-applied");
      forget = machine.mourn(() => fail("crashed before it responded", "unknown"));
      // Run on the machine's clock, so that the request waits while the process is paused.
      machine.clock.soon(() => {
        if (machine.node === undefined) return;
        perform(machine.node.operations).then(
          (result) => reply(answer(result), () => resolve(result)),
          (error: unknown) => reply({ kind: "refuses" }, () => reject(error)),
        );
      });
    });
  });
}

function travel(
  cluster: Cluster,
  way: { readonly from: string; readonly to: string; readonly saying: Saying },
  arrive: () => void,
): void {
  const { time, traffic } = cluster;
  const sentAt = cluster.nowMs;
  const ms = cluster.latencyMs();
  traffic.note({ ...way, sentAt, arrivesAt: sentAt + ms });
  time.after(ms, arrive);
}
