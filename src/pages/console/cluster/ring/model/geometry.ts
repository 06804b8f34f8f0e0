import { PARTITION_COUNT } from "../../../../../core/partition.ts";

/** Angles are in turns, clockwise from the top; the centre of the ring is at 0, 0. */
export const PARTITION_TURN = 1 / PARTITION_COUNT;

export interface Point {
  readonly x: number;
  readonly y: number;
}

export function pointAt(radius: number, turn: number): Point {
  const angle = 2 * Math.PI * turn;
  return { x: radius * Math.sin(angle), y: -radius * Math.cos(angle) };
}

/** The angle of a point in turns, from 0 to 1. */
export function turnOf({ x, y }: Point): number {
  return (Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1;
}

export interface Sector {
  readonly inner: number;
  readonly outer: number;
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the `d` attribute of an SVG path. A full ring needs two sectors, because an arc cannot end where it starts.
 */
export function sectorPath({ from, inner, outer, to }: Sector): string {
  const large = to - from > 0.5 ? 1 : 0;
  const [a, b, c, d] = [
    pointAt(outer, from),
    pointAt(outer, to),
    pointAt(inner, to),
    pointAt(inner, from),
  ].map(text);
  return `M${a}A${outer} ${outer} 0 ${large} 1 ${b}L${c}A${inner} ${inner} 0 ${large} 0 ${d}Z`;
}

/** The number of line segments in a curve. */
const PIECES = 28;

/**
 * A curve between two concentric circles. It stays between them, so it crosses nothing that is drawn inside or outside.
 */
export function swirlPath(
  start: { readonly radius: number; readonly turn: number },
  end: { readonly radius: number; readonly turn: number },
): string {
  const by = shorterWay(start.turn, end.turn);
  const points = Array.from({ length: PIECES + 1 }, (_, piece) => {
    const share = piece / PIECES;
    // Smoothstep: the curve meets both circles at a right angle.
    const turned = share * share * (3 - 2 * share);
    const radius = start.radius + (end.radius - start.radius) * share;
    return text(pointAt(radius, start.turn + by * turned));
  });
  return `M${points.join("L")}`;
}

/** The shortest signed rotation from one angle to another, from -0.5 to 0.5. */
export function shorterWay(from: number, to: number): number {
  return ((((to - from + 0.5) % 1) + 1) % 1) - 0.5;
}

function text({ x, y }: Point): string {
  return `${x.toFixed(1)} ${y.toFixed(1)}`;
}
