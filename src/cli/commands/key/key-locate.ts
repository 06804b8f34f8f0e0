import { DEFAULT_BUCKET } from "../../../core/buckets/bucket.ts";
import { partitionKeyOf } from "../../../core/partition-key.ts";
import { base64url, utf8Text } from "../../../core/encoding/bytes.ts";
import { parseBucketName, parseKey } from "../../../core/ids.ts";
import { keyHash, recordKey } from "../../../core/record-key.ts";
import { EXIT } from "../../exit-code.ts";
import { queryNode } from "../../key-view/query-node.ts";
import { inspectKey } from "../../key-view/inspect.ts";
import { printPlacement, printTitle } from "../../key-view/print.ts";
import type { KvCommand } from "../../kv-command.ts";
import { escapeInline } from "../../output/terminal-text.ts";
import type { Shell } from "../../shell.ts";

export function addKeyLocate(group: KvCommand, shell: Shell): void {
  const command = group
    .command("locate")
    .summary("print which nodes store a key, and which of them can be reached")
    .description(
      "Prints the partition of a key and its replicas in order of preference, as one node sees them. " +
        "No replica is queried, and the key need not exist.",
    )
    .examples("kv key locate greeting", "kv key locate greeting -o json");
  inspectKey(command, shell, async (output, { client, key, options, named, title }) => {
    const placement = await queryNode(client.locate(key, options));
    const bucket = parseBucketName(options.bucket ?? DEFAULT_BUCKET);
    const inLogs = keyHash(recordKey(bucket, parseKey(key)));
    const { partitionSegments } = placement;
    const placedBy =
      partitionSegments === undefined
        ? undefined
        : partitionKeyJson(partitionKeyOf(key, partitionSegments));
    if (output.forPrograms) {
      await output.json({ ...named, keyHash: inLogs, ...placedBy, ...placement });
      return EXIT.ok;
    }
    await printTitle(output, title, placement);
    await printPlacement(output, placement);
    await output.data(`\nin logs, this key is ${inLogs}\n`);
    if (placedBy !== undefined) {
      const name =
        "partitionKey" in placedBy
          ? `'${escapeInline(placedBy.partitionKey)}'`
          : `${placedBy.partitionKey64} (base64url)`;
      await output.data(`all keys with the partition key ${name} have these replicas\n`);
    }
    return EXIT.ok;
  });
}

function partitionKeyJson(
  bytes: Uint8Array,
): { readonly partitionKey: string } | { readonly partitionKey64: string } {
  const text = utf8Text(bytes);
  return text === undefined ? { partitionKey64: base64url(bytes) } : { partitionKey: text };
}
