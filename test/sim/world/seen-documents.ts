import type {
  AskedChange,
  DocumentHistory,
  SeenDocument,
} from "../../../src/checker/document-history.ts";
import type { SupervisedMachine } from "./supervised-machine.ts";

const FIRST_VERSION = 1;

/** Every document that a node has gone by. */
export class SeenDocuments {
  readonly #all: SeenDocument[] = [];
  readonly #last = new Map<SupervisedMachine, SeenDocument>();

  /**
   * Called after each event, since none changes the document of a node twice. The first version does not count: each node
   * makes it of its own peer list, also one that is no member yet.
   */
  look(machines: readonly SupervisedMachine[], at: number): void {
    for (const machine of machines) {
      const { document } = machine;
      if (document === undefined || document.version === FIRST_VERSION) continue;
      if (this.#last.get(machine)?.document === document || !machine.isServing) continue;
      const seen = { node: machine.id, at, document };
      this.#last.set(machine, seen);
      this.#all.push(seen);
    }
  }

  /** @param members who has to go by the newest document now */
  history(members: readonly SupervisedMachine[], asked: readonly AskedChange[]): DocumentHistory {
    const last = members.map((machine) => this.#last.get(machine)).filter((it) => it !== undefined);
    return { seen: this.#all, asked, last };
  }
}
