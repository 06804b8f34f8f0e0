import type { Standing } from "../../../../health/effects.ts";
import { partitionSector, RADIUS } from "./model/drawing.ts";
import { sectorPath } from "./model/geometry.ts";

const [INNER, OUTER] = RADIUS.marks;

/** Marks outside the ring for partitions with too few available replicas. */
export function Marks({ standings }: { readonly standings: readonly Standing[] }) {
  const pathOf = (holds: (standing: Standing) => boolean): string =>
    standings
      .map((standing, partition) =>
        holds(standing)
          ? sectorPath(partitionSector(partition, { inner: INNER, outer: OUTER }))
          : "",
      )
      .join("");
  return (
    <g class="marks">
      <path
        class="unwritable"
        d={pathOf(({ isReadable, isWritable }) => isReadable && !isWritable)}
      />
      <path class="unreadable" d={pathOf(({ isReadable }) => !isReadable)} />
    </g>
  );
}
