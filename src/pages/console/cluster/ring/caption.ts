import type { PartitionAvailability } from "../../../../health/effects.ts";
import { percentOf } from "../../../../health/plans/uneven.ts";
import type { Focus } from "./focus.ts";
import { listed } from "../../../../health/names.ts";
import type { Ring } from "./model/owners.ts";

export function captionOf(
  focus: Focus | undefined,
  { owners, slots }: Ring,
  availabilities: readonly PartitionAvailability[],
): string {
  if (focus === undefined) {
    return `Keys are hashed into ${slots.length} partitions. The outermost colour of each partition is its first replica. Hover over a member or a partition for details.`;
  }
  if (focus.kind === "partition") {
    const { gaining = [], now = [] } = slots[focus.partition] ?? {};
    const what = focus.key === undefined ? "" : `'${focus.key}' is in `;
    const coming = gaining.length === 0 ? "" : ` The rebalance copies it to ${listed(gaining)}.`;
    const text = `${what}partition ${focus.partition}, stored on ${listed(now)}${now.length === 1 ? "" : " (in preference order)"}.${coming}${troubleOf(availabilities[focus.partition])}`;
    return text.charAt(0).toUpperCase() + text.slice(1);
  }
  const owner = owners.find(({ id }) => id === focus.id);
  if (owner === undefined) return `${focus.id} owns no partitions.`;
  const { id, next, now, zone } = owner;
  const first = slots.filter((slot) => slot.now[0] === id).length;
  const where = zone === undefined ? "" : ` in zone ${zone}`;
  const after = next === now ? "" : ` After the rebalance it owns ${next} (${percentOf(next)}).`;
  return now === 0
    ? `${id}${where} owns no partitions yet.${after}`
    : `${id}${where} owns ${now} partitions, ${percentOf(now)} of the keys. It is the first replica of ${first} of them.${after}`;
}

function troubleOf(availability: PartitionAvailability | undefined): string {
  if (availability === undefined || (availability.isReadable && availability.isWritable)) return "";
  const what = availability.isReadable
    ? "written"
    : availability.isWritable
      ? "read"
      : "read or written";
  return ` It cannot be ${what}: too few replicas are available.`;
}
