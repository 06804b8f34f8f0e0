import { useMemo } from "preact/hooks";
import {
  gains,
  holds,
  innermost,
  isFirst,
  linksPath,
  partitionSector,
  RADIUS,
  trackOf,
  tracksOf,
} from "./model/drawing.ts";
import { PARTITION_TURN, pointAt, sectorPath, swirlPath } from "./model/geometry.ts";
import type { Ring } from "./model/owners.ts";
import { tintStyle } from "./tint-style.ts";

/**
 * Faint background lines from each partition to its first replica or, during a rebalance, to the members that gain it.
 */
export function BackgroundLinks({ ring }: { ring: Ring }) {
  const moves = ring.slots.reduce((sum, { gaining }) => sum + gaining.length, 0);
  const isMoving = moves > 0;
  const paths = useMemo(
    () => ring.owners.map((owner) => linksPath(ring, owner, isMoving ? gains : isFirst)),
    [ring],
  );
  return (
    <g
      class={isMoving ? "halo moving" : "halo"}
      // Use thinner lines when there are many, so that they do not hide each other.
      style={{ "--width": `${Math.max(0.6, Math.min(2, 600 / moves))}` }}
    >
      {ring.owners.map((owner, index) => (
        <path key={owner.id} style={tintStyle(owner)} d={paths[index]} />
      ))}
    </g>
  );
}

export function MemberLinks({ id, ring }: { readonly id: string; readonly ring: Ring }) {
  const owner = ring.owners.find((one) => one.id === id);
  if (owner === undefined) return null;
  return <path class="links" style={tintStyle(owner)} d={linksPath(ring, owner, holds)} />;
}

/** Lines from a partition to its replicas, numbered in preference order. */
export function PartitionLinks({
  partition,
  ring,
}: {
  readonly partition: number;
  readonly ring: Ring;
}) {
  const { gaining = [], now = [] } = ring.slots[partition] ?? {};
  const count = tracksOf(ring.slots);
  const turn = (partition + 0.5) * PARTITION_TURN;
  const replicas = [...now, ...gaining].flatMap((id, index) => {
    const owner = ring.owners.find((one) => one.id === id);
    return owner === undefined ? [] : [{ owner, index }];
  });
  return (
    <g class="chosen">
      {replicas.map(({ owner, index }) => {
        const middle = (owner.from + owner.to) / 2;
        const start = { radius: RADIUS.arcs[1], turn: middle };
        const end = { radius: innermost(count) - 4, turn };
        const badge = pointAt(RADIUS.arcs[1], middle);
        return (
          <g key={owner.id} style={tintStyle(owner)} class={index < now.length ? "" : "gaining"}>
            <path class="links" d={swirlPath(start, end)} />
            {index < now.length && (
              <path
                class="cell"
                d={sectorPath(partitionSector(partition, trackOf(index, count)))}
              />
            )}
            {index < now.length && (
              <g transform={`translate(${badge.x} ${badge.y})`}>
                <circle r="15" />
                <text font-size="20">{index + 1}</text>
              </g>
            )}
          </g>
        );
      })}
      <Needle turn={turn} />
    </g>
  );
}

function Needle({ turn }: { readonly turn: number }) {
  const { x, y } = pointAt(RADIUS.marks[1], turn);
  return (
    <path
      class="needle"
      d="M0 4L-11 -14L11 -14Z"
      transform={`translate(${x} ${y}) rotate(${turn * 360})`}
    />
  );
}
