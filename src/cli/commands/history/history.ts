import type { Command } from "commander";
import type { KeyVersion, ValueVersion } from "../../../client/client.ts";
import { keyBytes } from "../../../client/calls/target.ts";
import { sizeText } from "../../../core/config/byte-size.ts";
import { LIST_LIMIT_MAX } from "../../../ports/operations.ts";
import { EXIT } from "../../exit-code.ts";
import {
  addScope,
  momentOption,
  scopeOf,
  scopeText,
  type ScopeFlags,
} from "../../history/options.ts";
import { wholeNumber } from "../../key-options.ts";
import type { KvCommand } from "../../kv-command.ts";
import { ListPrinter } from "../../listing/list-printer.ts";
import { PlainNames } from "../../listing/plain-names.ts";
import { PlainValues } from "../../listing/plain-values.ts";
import { openClient } from "../../open-client.ts";
import { keyFields, valueFields } from "../../output/json-bytes.ts";
import { BULK_OPTIONS } from "../../rows/row-client.ts";
import type { Shell } from "../../shell.ts";

interface HistoryFlags extends ScopeFlags {
  readonly since?: string;
  readonly values?: boolean;
  readonly limit?: number;
}

type Listed = KeyVersion | ValueVersion;

const DESCRIPTION = `Lists who wrote or deleted a key and when, newest first. For many keys, it goes key by key. It needs the bucket's history: kv bucket set NAME --history 7d.

Exit code 3: the KEY has no versions. 4: the history does not reach back to --since.`;

export function addHistory(program: KvCommand, shell: Shell): void {
  const command = program
    .command("history")
    .summary("list the versions of a key, or what changed under a prefix")
    .description(DESCRIPTION);
  addScope(command)
    .addOption(momentOption("--since", "only what was written after this time"))
    .option("--values", "also print the values")
    .option("--limit <COUNT>", "print at most this many versions", wholeNumber)
    .examples(
      "kv history app/limit -b config --values",
      'kv history --prefix app/ -b config --since "1h ago"',
    );
  command.run(async (output, key: string | undefined, _flags: unknown, self: Command) => {
    const flags = self.optsWithGlobals<HistoryFlags>();
    const { bucket, limit = Infinity, since, values } = flags;
    const scope = scopeOf(key, self);
    await using client = await openClient(flags, BULK_OPTIONS);
    const [names, texts] = [new PlainNames(), new PlainValues()];
    const withKeys = key === undefined;
    const printer = new ListPrinter<Listed>(output, {
      line: (version) =>
        lineOf(cellsOf(version), [
          withKeys && names.of(version.key),
          "value" in version && texts.of(version),
        ]),
      json: (version) => ({ bucket, ...versionJson(version) }),
    });
    const head = lineOf(HEAD, [withKeys && "KEY", values === true && "VALUE"]);
    const options = { bucket, since, values, timeoutMs: flags.timeout, signal: shell.signal };
    let [count, cursor] = [0, undefined as string | undefined];
    do {
      const pageLimit = Math.min(limit - count, LIST_LIMIT_MAX);
      const page = await client.historyPage(scope, { ...options, pageLimit, cursor });
      if (count === 0 && page.versions.length > 0 && !output.forPrograms)
        await output.piece(`${output.colors.bold(head)}\n`);
      await printer.print(page.versions);
      count += page.versions.length;
      cursor = page.cursor;
      if (count === 0 && cursor === undefined)
        await output.note(
          `no write of ${scopeText(scope, bucket)} since ${page.since ?? page.earliest}`,
        );
    } while (cursor !== undefined && count < limit);
    await printer.end();
    await names.report(output);
    await texts.report(output);
    return count === 0 && !withKeys && since === undefined ? EXIT.notFound : EXIT.ok;
  });
}

const HEAD = ["TIME", "VERSION", "USER", "CHANGE", "SIZE"];
/** Fixed, because the list is printed page by page. */
const WIDTHS = [24, 19, 12, 6, 9];

function cellsOf({ lastModified, etag, user = "-", deleted, lease, size }: KeyVersion): string[] {
  const change = deleted ? "delete" : lease ? "lock" : "put";
  return [
    lastModified,
    etag.replaceAll('"', ""),
    user,
    change,
    deleted ? "-" : size === undefined ? "dropped" : sizeText(size),
  ];
}

/** @param texts of any width; false for one that is not shown */
function lineOf(cells: readonly string[], texts: readonly (string | false)[]): string {
  const fixed = cells.map((cell, at) => cell.padEnd(WIDTHS[at] ?? 0)).join("  ");
  const shown = texts.filter((text) => text !== false);
  return shown.length === 0 ? fixed.trimEnd() : `${fixed}  ${shown.join("\t")}`;
}

function versionJson(version: Listed): object {
  const { key, etag, writeId, lastModified, deleted, isCurrent, lease } = version;
  return {
    ...keyFields(keyBytes(key)),
    etag,
    writeId,
    lastModified,
    user: version.user ?? null,
    deleted,
    current: isCurrent,
    valueDropped: version.isValueDropped,
    size: version.size ?? null,
    contentType: version.contentType ?? null,
    contentEncoding: version.contentEncoding ?? null,
    expiresAt: version.expiresAt ?? null,
    lease,
    ...("value" in version && valueFields(version.value)),
  };
}
