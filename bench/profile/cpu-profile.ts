/** What of V8's .cpuprofile is used here. Times are microseconds of the machine's monotonic clock. */
export interface CpuProfile {
  readonly nodes: readonly {
    readonly id: number;
    readonly callFrame: {
      readonly functionName: string;
      readonly url: string;
      readonly lineNumber: number;
    };
    readonly children?: readonly number[];
  }[];
  readonly startTime: number;
  readonly samples: readonly number[];
  readonly timeDeltas: readonly number[];
}

/** A function in one place of the call tree. */
export interface Frame {
  readonly name: string;
  /** The source location, relative to the project root if it is inside it. */
  readonly place: string;
  readonly selfMicros: number;
  readonly totalMicros: number;
  readonly children: readonly Frame[];
}

export interface Window {
  readonly fromMicros: number;
  readonly toMicros: number;
}

/** Idle time is not counted as work. */
const IDLE = "(idle)";

/** The call tree of what was sampled within the window: start-up, filling and idling left out. */
export function callTree(profile: CpuProfile, window: Window, root: string): Frame {
  const micros = microsByNode(profile, window);
  const nodes = new Map(profile.nodes.map((node) => [node.id, node]));
  const frameOf = (id: number): Frame => {
    const node = nodes.get(id);
    if (node === undefined) throw new Error(`the profile has no node ${id}`);
    const { functionName, url, lineNumber } = node.callFrame;
    const children = (node.children ?? [])
      .map(frameOf)
      .filter(({ name, totalMicros }) => name !== IDLE && totalMicros > 0)
      .toSorted((a, b) => b.totalMicros - a.totalMicros);
    const selfMicros = micros.get(id) ?? 0;
    return {
      name: functionName === "" ? "(anonymous)" : functionName,
      place: url === "" ? "" : `${placeOf(url, root)}:${lineNumber + 1}`,
      selfMicros,
      totalMicros: children.reduce((sum, child) => sum + child.totalMicros, selfMicros),
      children,
    };
  };
  const [first] = profile.nodes;
  if (first === undefined) throw new Error("the profile is empty");
  return frameOf(first.id);
}

/** Functions by self time, summed over all callers. */
export function hottest(tree: Frame, count: number): readonly Omit<Frame, "children">[] {
  const byPlace = new Map<string, Omit<Frame, "children">>();
  const visit = ({ children, ...frame }: Frame): void => {
    const id = `${frame.name} ${frame.place}`;
    const known = byPlace.get(id);
    const selfMicros = frame.selfMicros + (known?.selfMicros ?? 0);
    byPlace.set(id, { ...frame, selfMicros });
    children.forEach(visit);
  };
  visit(tree);
  const sorted = [...byPlace.values()].toSorted((a, b) => b.selfMicros - a.selfMicros);
  return sorted.slice(0, count);
}

function microsByNode(
  { samples, timeDeltas, startTime }: CpuProfile,
  { fromMicros, toMicros }: Window,
): ReadonlyMap<number, number> {
  const micros = new Map<number, number>();
  let at = startTime;
  for (const [index, id] of samples.entries()) {
    // A delta is the time since the sample before; V8 may give one below zero.
    const delta = timeDeltas[index] ?? 0;
    at += delta;
    if (at < fromMicros || at > toMicros) continue;
    micros.set(id, (micros.get(id) ?? 0) + Math.max(0, delta));
  }
  return micros;
}

function placeOf(url: string, root: string): string {
  const path = url.replace(/^file:\/\//, "");
  return path.startsWith(`${root}/`) ? path.slice(root.length + 1) : path;
}
