import type { BucketEffect, Problem } from "./report.ts";
import type { Absent } from "../core/quorum/availability.ts";
import { namesText } from "./names.ts";
import type { ClusterStatus } from "../client/calls/cluster-status.ts";

const USERS_CAVEAT =
  " Without a majority of the members, first restart a node with --users: see docs/operate/users.md.";

/** Reports unavailable buckets, one problem per group with the same symptoms. The causes are reported separately. */
export function effectProblems(
  effects: readonly BucketEffect[],
  absent: Absent,
  access?: ClusterStatus["access"],
): Problem[] {
  const groups = new Map<string, readonly BucketEffect[]>();
  for (const effect of effects) {
    const symptoms = `${symptomsOf(effect)} ${isReadByOne(effect)}`;
    groups.set(symptoms, [...(groups.get(symptoms) ?? []), effect]);
  }
  return [...groups.values()].flatMap((buckets) => {
    const [first] = buckets;
    if (first === undefined || first.unreadable + first.unwritable === 0) return [];
    const names = namesText(buckets.map(({ bucket }) => `'${bucket}'`));
    const caveat = access?.source === "cluster" && isReadByOne(first) ? USERS_CAVEAT : "";
    const isOne = buckets.length === 1;
    return [
      {
        what: `${isOne ? "bucket" : "buckets"} ${names} ${symptomsOf(first)}`,
        advice: adviceOn({ ...first, bucket: isOne ? first.bucket : "BUCKET" }, absent) + caveat,
      },
    ];
  });
}

function symptomsOf({ n, r, w, partitions, unreadable, unwritable }: BucketEffect): string {
  const share = (count: number) =>
    count === partitions ? "any partition" : `${count} of ${partitions} partitions`;
  const failures = [
    ...(unreadable > 0 ? [`not readable in ${share(unreadable)}`] : []),
    ...(unwritable > 0 ? [`not writable in ${share(unwritable)}`] : []),
  ];
  return `(N=${n} R=${r} W=${w}): ${failures.join(", ")}`;
}

/** Whether a smaller r could read more partitions. */
function isReadByOne({ unreadable, lost }: BucketEffect): boolean {
  return lost < unreadable;
}

function adviceOn(effect: BucketEffect, { down, unread, full }: Absent): string {
  const causes = [
    ...(down.size > 0 ? [`${list(down)} cannot be reached`] : []),
    ...(unread.size > 0 ? [`${list(unread)} cannot serve reads until resynchronised`] : []),
    ...(full.size > 0 ? [`${list(full)} cannot accept writes`] : []),
  ];
  const why = `Too few replicas are available: ${causes.join("; ")}. Once that is fixed, reads and writes resume automatically.`;
  if (!isReadByOne(effect)) return why;
  return `${why} Until then, \`kv get KEY -b ${effect.bucket} -r one\` reads from a single replica, whose value may be outdated.`;
}

function list(nodes: ReadonlySet<string>): string {
  return namesText([...nodes]);
}
