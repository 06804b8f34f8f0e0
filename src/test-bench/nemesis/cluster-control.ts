import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../core/errors.ts";
import { commandActions } from "./command-actions.ts";
import { devActions } from "./dev-actions.ts";
import {
  INVERSES,
  NemesisError,
  type FaultActions,
  type FaultKind,
  type Reach,
} from "./fault-actions.ts";

/** The value of `--nemesis` that selects `kv dev`. */
export const DEV_NEMESIS = "dev";
const HEAL_ATTEMPTS = 3;
const HEAL_BACKOFF_MS = 500;

/** Injects faults into a running cluster, and remembers which of them must be undone. */
export interface ClusterControl extends Reach, Pick<FaultActions, "cut"> {
  /** A partition isolates the node from the other nodes, not from clients. @throws NemesisError */
  inject(fault: FaultKind, node: string): Promise<void>;
  /** Undoes everything injected or half injected; idempotent. @throws NemesisError naming what remains */
  healAll(): Promise<void>;
  /** Like `healAll`, and refuses further faults. */
  close(): Promise<void>;
  /** Undoes every kind of fault on every node, whoever injected it. */
  reset(): Promise<void>;
}

export interface ControlOptions {
  readonly endpoints: readonly string[];
  readonly token?: string | undefined;
  /** The environment of the commands. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** @param nemesis the value of `--nemesis` @throws InvalidNemesis */
export async function loadClusterControl(
  nemesis: string,
  { endpoints, token, env }: ControlOptions,
): Promise<ClusterControl> {
  const actions =
    nemesis === DEV_NEMESIS ? devActions(endpoints, token) : commandActions(nemesis, env);
  return clusterControl(await actions);
}

interface Injected {
  readonly fault: FaultKind;
  readonly node: string;
}

export function clusterControl(actions: FaultActions): ClusterControl {
  const { nodes, faults, endpoints, defaultFaults, needsRunningNode, proxies, local, cut } =
    actions;
  /** Oldest first. */
  let active: readonly Injected[] = [];
  let isClosed = false;
  let queue: Promise<unknown> = Promise.resolve();
  /** One action at a time: an inverse that overtook its fault would leave the fault active. */
  const enqueue = (step: () => Promise<void>): Promise<void> => {
    const done = queue.then(step);
    queue = done.catch(() => undefined);
    return done;
  };
  const undoAll = async (): Promise<void> => {
    for (let attempt = 1; ; attempt++) {
      const failures: string[] = [];
      for (const injected of active.toReversed()) {
        try {
          const inverse = INVERSES[injected.fault];
          if (inverse !== undefined) await actions.perform(inverse, injected.node);
          active = active.filter((other) => other !== injected);
        } catch (error) {
          failures.push(messageOf(error));
        }
      }
      if (failures.length === 0) return;
      if (attempt === HEAL_ATTEMPTS) {
        const left = active.map(({ fault, node }) => `${fault} of ${node}`).join(", ");
        throw new NemesisError(`could not undo the ${left}: ${failures.join("; ")}`);
      }
      await sleep(HEAL_BACKOFF_MS);
    }
  };
  const inject = ({ fault, node }: Injected, action: () => Promise<void>): Promise<void> =>
    enqueue(() => {
      if (isClosed) throw new NemesisError(`no ${fault} of ${node}: the test is ending`);
      // Before the action, which may fail after it has taken effect.
      active = [...active, { fault, node }];
      return action();
    });
  return {
    nodes,
    faults,
    endpoints,
    defaultFaults,
    needsRunningNode,
    proxies,
    local,
    inject: (fault, node) => inject({ fault, node }, () => actions.perform(fault, node)),
    cut:
      cut &&
      ((links) => inject({ fault: "partition", node: links[0]?.from ?? "" }, () => cut(links))),
    healAll: () => enqueue(undoAll),
    close() {
      isClosed = true;
      return enqueue(undoAll);
    },
    reset: () =>
      enqueue(() => {
        // Undone in reverse. Starts come last, because they may wait until the node reaches its peers.
        const all = (["kill", "partition", "pause"] as const).filter((it) => faults.includes(it));
        active = all.flatMap((fault) => nodes.map((node) => ({ fault, node })));
        return undoAll();
      }),
  };
}
