import type { Run } from "../../model/run/run.ts";
import { isOver } from "../../model/stories/story.ts";
import type { Story } from "../../model/stories/story.ts";

/** What the reader is in the middle of. */
export type Scene =
  | Telling
  /** The steps of the run before, with this changed. */
  | { readonly kind: "variation"; readonly change: string; readonly story: Story | undefined }
  /** A run that somebody else has made, up to the moment of their picture. */
  | { readonly kind: "recording"; readonly untilMs: number }
  | { readonly kind: "free" };

export interface Telling {
  readonly kind: "story";
  readonly story: Story;
  /** How many chapters have begun. */
  readonly begun: number;
  /** When the last one did. */
  readonly begunMs: number;
  /** The chapters follow each other by themselves. */
  readonly isAuto: boolean;
}

/** In free play, time goes on for so long after everything is over: by then nodes have repaired each other. */
const LINGER_MS = 1_200;

/** Whether there is nothing more to wait for, so that time stands still until somebody does something. */
export function rests(scene: Scene, run: Run): boolean {
  if (scene.kind === "recording") return run.nowMs >= scene.untilMs;
  if (run.steps.length === 0 && scene.kind === "free") return true;
  if (scene.kind !== "story") return (run.idleMs ?? 0) >= LINGER_MS;
  const chapter = scene.story.chapters[scene.begun - 1];
  return chapter === undefined || isOver(chapter, run, scene.begunMs);
}

export function hasEnded({ begun, story }: Telling): boolean {
  return begun >= story.chapters.length;
}
