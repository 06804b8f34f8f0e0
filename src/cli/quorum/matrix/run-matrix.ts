import { CliError, EXIT } from "../../exit-code.ts";
import { openNemesis } from "../../nemesis/open-nemesis.ts";
import { withHealing } from "../../nemesis/with-healing.ts";
import type { Output } from "../../output/output.ts";
import { endpointsOf } from "../../settings/global-flags.ts";
import type { EndpointFlags } from "../../settings/global-flags.ts";
import type { Shell } from "../../shell.ts";
import { printMatrix } from "./print.ts";
import { runScenario } from "./scenario.ts";
import type { Matrix } from "./scenario.ts";
import { withTemporaryCluster } from "./temporary-cluster.ts";
import { N } from "./theory.ts";

export interface MatrixFlags extends EndpointFlags {
  readonly nemesis?: string;
  readonly requestTimeout: number;
}

interface Terminal {
  readonly output: Output;
  readonly shell: Shell;
}

/** @returns the exit code */
export async function runMatrix(flags: MatrixFlags, terminal: Terminal): Promise<number> {
  const { output } = terminal;
  const matrix = await (flags.nemesis === undefined
    ? onTemporaryCluster(flags, terminal)
    : onRunningCluster(flags.nemesis, flags, terminal));
  const ok = matrix.rows.every(({ contradictions }) => contradictions.length === 0);
  await output.list({ n: N, ok, ...matrix }, matrix.rows, () => printMatrix(output, matrix));
  return ok ? EXIT.ok : EXIT.checkFailed;
}

async function onTemporaryCluster(
  { requestTimeout: timeoutMs }: MatrixFlags,
  { output, shell }: Terminal,
): Promise<Matrix> {
  await output.note(
    `starting a temporary local cluster of ${N} nodes; to test your own, pass --nemesis FILE`,
  );
  const { signal } = shell;
  return withTemporaryCluster(shell, ({ control, endpoints }) =>
    runScenario(output, {
      connection: { endpoints },
      control,
      isTemporary: true,
      signal,
      timeoutMs,
    }),
  );
}

async function onRunningCluster(
  file: string,
  flags: MatrixFlags,
  { output, shell }: Terminal,
): Promise<Matrix> {
  const nemesis = await openNemesis(file, flags, shell);
  const { control } = nemesis;
  if (!control.faults.includes("partition")) {
    throw new CliError(
      EXIT.usage,
      `--nemesis ${file} cannot partition the cluster`,
      'Give a file with "partition" and "heal" commands, or omit --nemesis to test a temporary cluster.',
    );
  }
  const { length } = endpointsOf(flags);
  if (length !== control.nodes.length) {
    throw new CliError(
      EXIT.usage,
      `${file} names ${control.nodes.length} nodes, but --endpoints has ${length}`,
      "Pass one endpoint for each node, in the same order.",
    );
  }
  const timeoutMs = flags.requestTimeout;
  return withHealing(nemesis, { output, shell }, (signal) =>
    runScenario(output, { connection: flags, control, isTemporary: false, signal, timeoutMs }),
  );
}
