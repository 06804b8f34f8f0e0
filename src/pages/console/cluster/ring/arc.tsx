import { RADIUS } from "./model/drawing.ts";
import { pointAt, sectorPath } from "./model/geometry.ts";
import type { Owner } from "./model/owners.ts";
import { tintStyle } from "./tint-style.ts";

interface ArcProps {
  readonly owner: Owner;
  readonly isUnreachable: boolean;
  readonly isLit: boolean;
}

const FONT_SIZE_MAX = 32;
/** The width of a letter, as a fraction of the font size. */
const LETTER = 0.6;
const PADDING = 14;

export function Arc({ owner, isUnreachable, isLit }: ArcProps) {
  const [inner, outer] = RADIUS.arcs;
  const { transition, from, label: name, to } = owner;
  const radius = (inner + outer) / 2;
  const middle = (from + to) / 2;
  const { x, y } = pointAt(radius, middle);
  const label = labelOf(name, {
    length: (to - from) * 2 * Math.PI * radius,
    height: outer - inner,
  });
  // Rotate the label along the radius, but never upside down.
  const turned = label.isAlong ? middle * 360 - (middle < 0.5 ? 90 : 270) : 0;
  // An SVG arc cannot end where it starts.
  const path = sectorPath({ inner, outer, from, to: Math.min(to, from + 0.9999) });
  const classes = ["arc", transition, isUnreachable ? "away" : "", isLit ? "" : "dim"];
  return (
    <g class={classes.join(" ")} style={tintStyle(owner)}>
      <path d={path} />
      <text transform={`translate(${x} ${y}) rotate(${turned})`} font-size={label.size}>
        {name}
      </text>
    </g>
  );
}

/** Fits a label into an arc at the largest possible size: horizontally if it fits, otherwise along the radius. */
function labelOf(name: string, room: { readonly length: number; readonly height: number }) {
  const horizontal = (Math.min(room.length, 2 * room.height) - PADDING) / (name.length * LETTER);
  const along = Math.min((room.height - PADDING) / (name.length * LETTER), room.length * 0.85);
  const isAlong = along > Math.min(horizontal, FONT_SIZE_MAX) && room.length < room.height;
  return { isAlong, size: Math.min(FONT_SIZE_MAX, isAlong ? along : horizontal) };
}
