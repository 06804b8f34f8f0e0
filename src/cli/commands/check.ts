import { basename } from "node:path";
import { InvalidArgumentError } from "commander";
import type { Command } from "commander";
import { asIfStrict } from "../../checker/collections/as-if-strict.ts";
import { checkAll, passed } from "../../checker/check-all.ts";
import { findingFields } from "../../checker/lines/finding-fields.ts";
import type { Finding } from "../../checker/history.ts";
import { summary } from "../../checker/summary.ts";
import { chosenCheckers, isOfUnknownMode, valuesChecker } from "../check/chosen-checkers.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { historyOfKey, readHistory } from "../check/history-file.ts";
import { refuseOverwrite, writeOutputs } from "../check/outputs.ts";
import { verdictOf } from "../../harness/report/report.ts";
import type { KvCommand } from "../kv-command.ts";
import type { Output } from "../output/output.ts";
import { shellWord } from "../output/quoting.ts";
import type { ActionWrapper } from "../action-wrapper.ts";
import type { Shell } from "../shell.ts";

interface CheckFlags extends GlobalFlags {
  readonly replicas?: string;
  readonly checkers?: readonly string[];
  readonly asIfStrict?: boolean;
  readonly onlyKey?: string;
  readonly report?: string;
  readonly junit?: string;
  readonly edn?: string;
}

export function addCheck(program: KvCommand, shell: Shell, wrapAction: ActionWrapper): void {
  const command = program
    .command("check")
    .argument("<FILE>", "the history, as JSON Lines or Jepsen's EDN, - for stdin")
    .summary("check a saved history for consistency violations")
    .description(DESCRIPTION)
    .option("--replicas <FILE>", "the replicas' final records, if they are not in FILE")
    .option("--checkers <NAME,…>", "run only these checkers", namesOf)
    .option("--as-if-strict", "check as if every request had used majorities and sync")
    .option("--only-key <KEY>", "check and write only this key")
    .option("--report <FILE>", "write an HTML report that draws the violations", fileOf)
    .option("--junit <FILE>", "write the verdicts as JUnit XML", fileOf)
    .option("--edn <FILE>", "write the history as Jepsen's EDN, for other checkers", fileOf)
    .examples(
      "kv check history.jsonl",
      "kv check history.jsonl --replicas replicas.jsonl",
      "kv check history.jsonl --checkers regular,linearizable-register",
      "kv check history.jsonl --as-if-strict -o json",
      "kv check history.edn --report report.html --junit junit.xml",
      "kv check history.jsonl --only-key k1 --edn k1.edn",
    );
  command.action(
    wrapAction(async (output, file: string, _flags: unknown, self: Command) => {
      const { replicas, checkers, ...flags } = self.optsWithGlobals<CheckFlags>();
      if (file === "-" && replicas === "-") {
        throw new CliError(EXIT.usage, "the history and the replicas cannot both come from stdin");
      }
      const files = replicas === undefined ? [file] : [file, replicas];
      await refuseOverwrite(files, flags);
      const { plainValues, ...read } = await readHistory(files, { output, shell });
      const seen =
        flags.onlyKey === undefined ? read.history : historyOfKey(read.history, flags.onlyKey);
      const history = flags.asIfStrict === true ? asIfStrict(seen) : seen;
      const findings = plainValues
        ? [valuesChecker(checkers)(history)]
        : checkAll(history, chosenCheckers(history, checkers));
      await print(findings, output);
      const command = commandOf(file, self.optsWithGlobals<CheckFlags>());
      const name = file === "-" ? "stdin" : basename(file);
      await writeOutputs(
        { ...read, name, command, history, findings },
        { files: flags, plainValues },
      );
      if (seen.replicas.length === 0 && !plainValues) {
        await output.note(
          "without dumps of the replicas, a lost write that was never read cannot be detected",
        );
      }
      if (checkers === undefined && isOfUnknownMode(history)) {
        await output.note(
          'linearizability, which strong buckets guarantee, was not checked: no line has "mode": "strong"; ' +
            "use --checkers linearizable-register to check it anyway",
        );
      }
      return passed(findings) ? EXIT.ok : EXIT.checkFailed;
    }),
  );
}

const DESCRIPTION = `Checks a saved history of client operations for consistency violations, without a cluster.
Each request is checked against the guarantees of its own n, r, w and durability. The contents of
the history decide which checkers run: registers, siblings, sets or counters. Without dumps of the
replicas, a lost write that was never read cannot be detected. The checkers assume
readRepair=blocking: with background, reads can be non-monotonic, which they report as violations.

Each operation is one line. Times are integer nanoseconds of one clock; "return" is null if there
was no response. "type" is ok, fail (certainly not applied) or info (outcome unknown):
  {"process": 3, "key": "k1", "op": "put", "value": "3.17", "call": 12000, "return": 15000,
   "type": "ok", "node": "n2", "error": null, "n": 3, "r": 2, "w": 2, "durability": "sync"}
op is put, delete or get, and "value" identifies a version. A get of a deleted key has the value of
the delete; it has null if the key was never written or its value had expired. For a set or counter,
op is add or read, without durability. A line may also have:
  "mode"             the bucket's mode, lww or strong. Linearizability is checked if this is strong,
                     or if some writes are conditional
  "stamp"            the version's HLC timestamp
  "expiresAt"        when the version expires, on the same clock
  "expires": true    the put had a TTL, even if its expiry time is unknown
  "inSession": true  the request carried the KV-Session token of the previous response
  "condition"        for a conditional write (strong buckets only): the version that the key had to
                     hold, {"version": "3.16"}, or {} if it had to hold none
  "found"            if the condition was not met: what the key held, in the same form
Replicas have lines of their own:
  {"type": "replica", "node": "n1"}
  {"type": "record", "node": "n1", "key": "k1", "version": "3.17", "stamp": 77,
   "tombstone": false, "digest": "9f3c"}
In the file, each operation and each record is on one line.

A Jepsen history of registers is recognised by its content, and is checked for linearizability:
  {:process 0, :type :invoke, :f :cas, :value [1 2], :time 12000}
  {:process 0, :type :ok, :f :cas, :value [1 2], :time 15000}
:f is :read, :write or :cas. Values may repeat, and may be [key value] tuples.

Exit code 0: every guarantee held. 9: a guarantee was violated, or a checker could not decide.
2: the file has malformed lines; they are reported, and nothing is checked.`;

function fileOf(file: string): string {
  if (file === "-" || file === "")
    throw new InvalidArgumentError("name a file: stdout carries the verdicts");
  return file;
}

/** The command that repeats the check, for the report. */
function commandOf(file: string, { replicas, checkers, onlyKey, asIfStrict }: CheckFlags): string {
  const values = Object.entries({ replicas, checkers: checkers?.join(","), "only-key": onlyKey });
  const flags = values.flatMap(([name, value]) =>
    value === undefined ? [] : [`--${name}`, value],
  );
  return ["kv", "check", file, ...flags, ...(asIfStrict === true ? ["--as-if-strict"] : [])]
    .map(shellWord)
    .join(" ");
}

function namesOf(list: string): readonly string[] {
  const names = list.split(",").map((name) => name.trim());
  if (names.includes("")) throw new InvalidArgumentError("one of the names is empty");
  return names;
}

function print(findings: readonly Finding[], output: Output): Promise<void> {
  const shown = findings.map(findingFields);
  const all = { passed: passed(findings), verdict: verdictOf({ findings }), findings: shown };
  return output.list(all, shown, () => {
    const { green, red } = output.colors;
    const lines = summary(findings).split("\n");
    const result = (passed(findings) ? green : red)(lines.pop() ?? "");
    return output.data(`${[...lines, result].join("\n")}\n`);
  });
}
