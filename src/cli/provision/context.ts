import type { Command } from "commander";
import type { Output } from "../output/output.ts";
import type { Shell } from "../shell.ts";
import type { ClusterDirectory } from "./cluster-directory.ts";

export interface Context {
  readonly directory: ClusterDirectory;
  readonly command: Command;
  readonly output: Output;
  readonly shell: Shell;
}
