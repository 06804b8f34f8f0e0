import type { Link } from "../../core/membership/dev-network.ts";

export type { Link };

/** What a link blocks: all packets, or only those that open a connection. */
export type Cut = "everything" | "connects";

/** Where and how each node must run for its traffic to pass through the links. */
interface NodePlacement {
  /** Where a node listens, instead of loopback. */
  readonly host?: (id: string) => string;
  /** The command that precedes `node`. */
  readonly wrap?: (id: string) => readonly string[];
  /** The address that one node dials to reach another, instead of the other's listen address. */
  readonly dial?: (from: string, to: string, address: string) => string;
}

/** The links between nodes. Link faults do not affect client connections. */
export interface Links {
  readonly placement: NodePlacement;
  cut(link: Link, what?: Cut): void;
  restore(link: Link, what?: Cut): void;
  /** Undoes all faults. */
  heal(): void;
  /** Ends all connections between two nodes. */
  reset(link: Link): void;
}
