import type { Command } from "commander";
import type { Terminal } from "../output/output.ts";
import type { ClusterDirectory } from "./cluster-directory.ts";

export interface Context extends Terminal {
  readonly directory: ClusterDirectory;
  readonly command: Command;
}
