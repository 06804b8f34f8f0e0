import type { ClusterOptions } from "../../support/processes/cluster.ts";

export interface Link {
  readonly from: string;
  readonly to: string;
}

/** What a link blocks: all packets, or only those that open a connection. */
export type Cut = "everything" | "connects";

/** The links between nodes. Link faults do not affect client connections. */
export interface Links {
  /** Where and how each node of a cluster runs. */
  readonly placement: Pick<ClusterOptions, "host" | "wrap" | "dial">;
  cut(link: Link, what?: Cut): void;
  restore(link: Link, what?: Cut): void;
  /** Undoes all faults. */
  heal(): void;
  /** Ends all connections between two nodes. */
  reset(link: Link): void;
}
