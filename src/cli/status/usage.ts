import type { RequestOptions } from "../../client/calls/call-options.ts";
import type { ClusterUsage, KvClient } from "../../client/client.ts";
import { KvError } from "../../core/errors.ts";
import { historyText, quotaText, usageCaveats, usageCells } from "../../health/usage-text.ts";
import type { Output } from "../output/output.ts";
import type { BucketUsage } from "../../core/usage/cluster-usage.ts";

/** `kv status` shows the largest buckets only. */
const BUCKETS_SHOWN_MAX = 10;

export const USAGE_HEAD = ["KEYS (EST.)", "SIZE (EST.)", "TOMBSTONES (EST.)"] as const;

/** The table columns that exist only if some bucket has a quota, or a history. */
export function optionalColumns({ buckets }: ClusterUsage): {
  readonly head: readonly string[];
  readonly cells: (bucket: BucketUsage | undefined) => readonly string[];
} {
  const columns = [
    ...(buckets.some(({ historyBytes }) => historyBytes)
      ? [["HISTORY (EST.)", historyText] as const]
      : []),
    ...(buckets.some(({ quota }) => quota) ? [["QUOTA USED", quotaText] as const] : []),
  ];
  return {
    head: columns.map(([title]) => title),
    cells: (bucket) => columns.map(([, textOf]) => textOf(bucket)),
  };
}

export function usageIfAvailable(
  client: KvClient,
  options: RequestOptions & { readonly endpoint?: string },
): Promise<ClusterUsage | undefined> {
  return ifAvailable(client.admin.usage(options), options);
}

/** For figures that only supplement a command's output: a failure leaves them out. */
export async function ifAvailable<T>(
  response: Promise<T>,
  { signal }: RequestOptions,
): Promise<T | undefined> {
  try {
    return await response;
  } catch (error) {
    signal?.throwIfAborted();
    if (error instanceof KvError) return undefined;
    throw error;
  }
}

export async function printUsage(output: Output, usage: ClusterUsage): Promise<void> {
  const optional = optionalColumns(usage);
  const largest = usage.buckets
    .toSorted((a, b) => sizeOf(b) - sizeOf(a))
    .slice(0, BUCKETS_SHOWN_MAX);
  await output.data("\n");
  await output.table(
    ["BUCKET", ...USAGE_HEAD, ...optional.head],
    largest.map((bucket) => [bucket.name, ...usageCells(bucket), ...optional.cells(bucket)]),
  );
  const more = usage.buckets.length - largest.length;
  if (more > 0) await output.data(`and ${more} more: see \`kv bucket ls\`\n`);
  await output.data("\n");
  await output.table(
    ["STORED ON", ...USAGE_HEAD],
    usage.nodes.map((node) => [node.node, ...usageCells(node)]),
  );
  for (const caveat of usageCaveats(usage)) await output.data(`${output.plain(caveat)}\n`);
}

function sizeOf({ bytes, historyBytes }: BucketUsage): number {
  return (bytes ?? 0) + (historyBytes ?? 0);
}
