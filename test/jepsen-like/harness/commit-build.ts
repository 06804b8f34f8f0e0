import { pathToFileURL } from "node:url";
import * as current from "../../../src/client/client.ts";
import { kvAndClientOfCommit } from "../../support/previous-release/release.ts";
import { run } from "../../support/processes/run.ts";
import { PROJECT } from "../../support/project.ts";

export interface CommitBuild {
  /** What `node` runs as `kv`. */
  readonly main: string;
  readonly KvClient: typeof current.KvClient;
}

/** Builds the nodes and the client of a revision in the git history. */
export async function commitBuild(revision: string): Promise<CommitBuild> {
  const commit = run(
    "git",
    "-C",
    PROJECT,
    "rev-parse",
    "--short=8",
    "--verify",
    `${revision}^{commit}`,
  );
  const { main, client } = kvAndClientOfCommit(commit.trim());
  const { KvClient, KvError } = (await import(pathToFileURL(client).href)) as typeof current;
  // The workloads treat anything but an instance of the current KvError as a bug.
  Object.setPrototypeOf(KvError.prototype, current.KvError.prototype);
  return { main, KvClient };
}
