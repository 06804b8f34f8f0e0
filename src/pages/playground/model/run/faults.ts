import type { Cluster } from "../cluster/cluster.ts";
import { storedValues } from "../cluster/stored-values.ts";
import type { PlayingMachine } from "../cluster/playing-machine.ts";
import type { LostDisk } from "../verdicts/scene.ts";
import type { LinkAction, NodeAction } from "./step.ts";

/** Injects faults into nodes and links. Each action returns a line for the event log. */
export class Faults {
  readonly lostDisks: LostDisk[] = [];
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  toNode(action: NodeAction, machine: PlayingMachine): string {
    const { id } = machine;
    switch (action) {
      case "pause":
        machine.pause();
        return `${id} is paused`;
      case "resume":
        machine.resume();
        return `${id} resumes`;
      case "kill":
        this.#cluster.kill(machine);
        return `${id} is killed`;
      case "start":
        machine.start();
        return `${id} starts`;
      case "break":
        this.lostDisks.push({ node: id, values: storedValues(machine.disk) });
        this.#cluster.kill(machine);
        machine.loseDisk();
        return `The disk of ${id} fails and is replaced with an empty one`;
    }
  }

  toLink(action: LinkAction, [a, b]: readonly [PlayingMachine, PlayingMachine]): string {
    if (action === "cut") this.#cluster.cut(a, b);
    else this.#cluster.join(a, b);
    return `The link between ${a.id} and ${b.id} is ${action === "cut" ? "down" : "restored"}`;
  }

  setClock(machine: PlayingMachine, aheadMs: number): string {
    machine.wallOffsetMs = aheadMs;
    const seconds = Math.abs(aheadMs) / 1_000;
    if (aheadMs === 0) return `The clock of ${machine.id} is correct`;
    return `The clock of ${machine.id} is ${seconds} s ${aheadMs > 0 ? "ahead" : "behind"}`;
  }
}
