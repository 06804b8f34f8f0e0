import type { GuidePosition, Recording } from "../../model/address/address.ts";
import type { Run } from "../../model/run/run.ts";
import { isOver, type Story } from "../../model/stories/story.ts";

/** The playground's current mode. */
export type Scene =
  | StoryScene
  /** A replay of the previous run with changed settings. */
  | { readonly kind: "variation"; readonly change: string; readonly story: Story | undefined }
  /** A run opened from a link, up to its recorded end time. */
  | { readonly kind: "recording"; readonly untilMs: number }
  /** The sandbox: the user issues requests and injects faults. */
  | { readonly kind: "free" };

/** A guided scenario: a scripted sequence of chapters. */
export interface StoryScene {
  readonly kind: "story";
  readonly story: Story;
  /** How many chapters have begun. */
  readonly begun: number;
  /** When the current chapter began. */
  readonly begunMs: number;
  /** Whether autoplay is on. */
  readonly isAuto: boolean;
}

/** In the sandbox and in a variation, time continues this long after the last activity, so that background repair can finish. */
const LINGER_MS = 1_200;

/** Whether the run has nothing left to do, so that time stops until the next user action. */
export function isIdle(scene: Scene, run: Run): boolean {
  if (scene.kind === "recording") return run.nowMs >= scene.untilMs;
  if (run.steps.length === 0 && scene.kind === "free") return true;
  if (scene.kind !== "story") return (run.idleMs ?? 0) >= LINGER_MS;
  const chapter = scene.story.chapters[scene.begun - 1];
  return chapter === undefined || isOver(chapter, run, scene.begunMs);
}

export function isLastChapter({ begun, story }: StoryScene): boolean {
  return begun >= story.chapters.length;
}

/** What a link must hold to restore the scene's guide. */
export function guideOf(scene: Scene): GuidePosition | undefined {
  if (scene.kind === "story") return scene;
  if (scene.kind !== "variation" || scene.story?.contrast.label !== scene.change) return undefined;
  return { kind: "contrast", story: scene.story };
}

export function sceneOf({ guide, steps, untilMs }: Recording): Scene {
  if (guide?.kind === "story") return { ...guide, isAuto: false };
  if (guide !== undefined)
    return { kind: "variation", change: guide.story.contrast.label, story: guide.story };
  return steps.length === 0 ? { kind: "free" } : { kind: "recording", untilMs };
}
