import { HABITS, MODES, possible, type Settings } from "../cluster/settings.ts";
import { RUN_MS_MAX, STEPS_MAX, type Run } from "../run/run.ts";
import { STORIES } from "../stories/stories.ts";
import type { Story } from "../stories/story.ts";
import { AHEAD_MS_MAX, NODE_ACTIONS, type Step, type Taken } from "../run/step.ts";

/** The version of the link format. A playground rejects links of other versions instead of guessing. */
const VERSION = "1";
/** Longer than the link of a run of maximum length. */
const LENGTH_MAX = 8_000;

/** A run as encoded in a link: enough to replay it, and to detect a different result. */
export interface Recording {
  readonly settings: Settings;
  readonly steps: readonly Taken[];
  readonly untilMs: number;
  /** The checksum of the recorded run's log. */
  readonly sum: string;
  /** undefined if the run belongs to no scenario. */
  readonly guide?: GuidePosition | undefined;
}

/** How far a scenario has been played: to the chapter that began at `begunMs`, or to the replay with its contrast. */
export type GuidePosition = { readonly story: Story } & (
  | { readonly kind: "story"; readonly begun: number; readonly begunMs: number }
  | { readonly kind: "contrast" }
);

export type Address =
  | { readonly kind: "nothing" }
  | { readonly kind: "story"; readonly story: Story }
  | { readonly kind: "recording"; readonly recording: Recording }
  /** An invalid link, with a message for the user. */
  | { readonly kind: "broken"; readonly why: string };

export function addressOfStory({ id }: Story): string {
  return `#story=${id}`;
}

export function addressOf({ cluster, log, nowMs, steps }: Run, guide?: GuidePosition): string {
  const { habit, mode, n, nodes, r, seed, w } = cluster.settings;
  const texts = steps.map(({ atMs, step }) => `${atMs}.${textOfStep(step)}`);
  const fields = { v: VERSION, nodes, n, r, w, mode, habit, seed, steps: texts.join("_") };
  const all = Object.entries({ ...fields, until: nowMs, sum: log.sum, ...fieldsOf(guide) });
  return `#${all.map(([name, value]) => `${name}=${value}`).join("&")}`;
}

function fieldsOf(guide: GuidePosition | undefined): Readonly<Record<string, string>> {
  if (guide === undefined) return {};
  const chapter = guide.kind === "contrast" ? guide.kind : `${guide.begun}.${guide.begunMs}`;
  return { guide: guide.story.id, chapter };
}

/** @param hash the URL fragment, with or without `#` */
export function parseAddress(hash: string): Address {
  const text = hash.replace(/^#/, "");
  if (text === "") return { kind: "nothing" };
  if (text.length > LENGTH_MAX)
    return broken("This link is invalid: it is longer than any playground link.");
  const fields = new URLSearchParams(text);
  const id = fields.get("story");
  if (id !== null) {
    const story = STORIES.find((it) => it.id === id);
    return story ? { kind: "story", story } : broken("This link points to an unknown scenario.");
  }
  if (fields.get("v") !== VERSION) {
    return broken(
      fields.has("v")
        ? "This link was created by another version of the playground and cannot be opened here."
        : "This link is not a playground link.",
    );
  }
  const recording = recordingIn(fields);
  if (recording === undefined) {
    return broken("This link is damaged: part of it is missing or was changed.");
  }
  return { kind: "recording", recording };
}

function broken(why: string): Address {
  return { kind: "broken", why };
}

function recordingIn(fields: URLSearchParams): Recording | undefined {
  const settings = settingsIn(fields);
  const untilMs = integerIn(fields.get("until"));
  const sum = fields.get("sum");
  if (settings === undefined || untilMs === undefined || untilMs > RUN_MS_MAX) return undefined;
  const texts = (fields.get("steps") ?? "").split("_").filter((text) => text !== "");
  const steps = texts.flatMap((text) => takenIn(text, settings) ?? []);
  const moments = [...steps.map(({ atMs }) => atMs), untilMs];
  const isInOrder = moments.every((atMs, i) => i === 0 || atMs >= (moments[i - 1] ?? 0));
  const isComplete = steps.length === texts.length && steps.length <= STEPS_MAX;
  if (!isInOrder || !isComplete || sum === null) return undefined;
  return { settings, steps, untilMs, sum, guide: guideIn(fields, untilMs) };
}

/** @returns undefined also if the position is invalid, because the run can be shown without it */
function guideIn(fields: URLSearchParams, untilMs: number): GuidePosition | undefined {
  const story = STORIES.find(({ id }) => id === fields.get("guide"));
  const chapter = fields.get("chapter") ?? "";
  if (story === undefined) return undefined;
  if (chapter === "contrast") return { kind: chapter, story };
  const [begun = 0, begunMs = Infinity] = chapter.split(".").map(integerIn);
  const isValid = begun >= 1 && begun <= story.chapters.length && begunMs <= untilMs;
  return isValid ? { kind: "story", story, begun, begunMs } : undefined;
}

function settingsIn(fields: URLSearchParams): Settings | undefined {
  const integer = (name: string): number => integerIn(fields.get(name)) ?? Number.NaN;
  const mode = MODES.find((it) => it === fields.get("mode"));
  const habit = HABITS.find((it) => it === fields.get("habit"));
  if (mode === undefined || habit === undefined) return undefined;
  const [nodes, n, r, w, seed] = [
    integer("nodes"),
    integer("n"),
    integer("r"),
    integer("w"),
    integer("seed"),
  ];
  const wanted: Settings = { nodes, n, r, w, mode, habit, seed };
  const had = possible(wanted);
  const names = Object.keys(had) as readonly (keyof Settings)[];
  return names.every((name) => had[name] === wanted[name]) ? had : undefined;
}

function takenIn(text: string, settings: Settings): Taken | undefined {
  const dot = text.indexOf(".");
  const atMs = integerIn(text.slice(0, dot));
  const step = parseStep(text.slice(dot + 1), settings);
  return atMs === undefined || step === undefined ? undefined : { atMs, step };
}

function integerIn(text: string | null): number | undefined {
  return text !== null && /^\d{1,7}$/.test(text) ? Number(text) : undefined;
}

/** Encodes a step so that it needs no escaping in a URL: `write.1`, `cut.1.3`, `clock.3.60000`. */
function textOfStep(step: Step): string {
  switch (step.kind) {
    case "cut":
    case "join":
      return [step.kind, ...step.nodes].join(".");
    case "clock":
      return `clock.${step.node}.${step.aheadMs}`;
    case "sizes":
      return `sizes.${step.r}.${step.w}`;
    case "crowd":
      return `crowd.${step.isRunning ? 1 : 0}`;
    case "read":
    case "write":
    case "pause":
    case "resume":
    case "kill":
    case "start":
    case "break":
      return `${step.kind}.${step.node}`;
  }
}

/** @returns undefined if the step is invalid for these settings */
function parseStep(text: string, { n, nodes }: Settings): Step | undefined {
  const [kind, ...rest] = text.split(".");
  if (!rest.every((digits) => /^-?\d{1,7}$/.test(digits))) return undefined;
  const [a = 0, b = 0] = rest.map(Number);
  const count = rest.length;
  const isNode = (number: number): boolean => number >= 1 && number <= nodes;
  const isSize = (number: number): boolean => number >= 1 && number <= n;
  if (kind === "sizes")
    return count === 2 && isSize(a) && isSize(b) ? { kind, r: a, w: b } : undefined;
  if (kind === "crowd")
    return count === 1 && (a === 0 || a === 1) ? { kind, isRunning: a === 1 } : undefined;
  if (!isNode(a)) return undefined;
  if (kind === "cut" || kind === "join") {
    return count === 2 && isNode(b) && a !== b ? { kind, nodes: [a, b] } : undefined;
  }
  if (kind === "clock") {
    return count === 2 && Math.abs(b) <= AHEAD_MS_MAX ? { kind, node: a, aheadMs: b } : undefined;
  }
  if (count !== 1) return undefined;
  if (kind === "read" || kind === "write") return { kind, node: a };
  const action = NODE_ACTIONS.find((it) => it === kind);
  return action && { kind: action, node: a };
}
