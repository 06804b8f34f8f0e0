import { KvError } from "../../../../core/errors.ts";
import type { Operations } from "../../../../ports/operations.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { PlayingMachine } from "../cluster/playing-machine.ts";
import type { Saying } from "../cluster/saying.ts";

/** How long a node may work on a request, and how much longer its client waits for the answer. */
export const TIMEOUT_MS = 1_000;
const PATIENCE_MS = 100;

export interface Call<T> {
  /** Name of the client, as in a flight. */
  readonly client: string;
  readonly machine: PlayingMachine;
  readonly saying: Saying;
  readonly perform: (operations: Operations) => Promise<T>;
  /** What the client is told. */
  readonly answer: (result: T) => Saying;
}

/**
 * A request of a client to one node, with the way there and back.
 *
 * @throws KvError as the node does, and `unreachable` if nothing answers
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
      // An event of the machine, so that it waits while the process is paused.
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
