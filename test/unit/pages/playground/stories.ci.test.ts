// A story is a guided scenario of the playground. Its contrast is the same scenario with one setting changed.
import { expect, test } from "vitest";
import type { Run } from "../../../../src/pages/playground/model/run/run.ts";
import { Script } from "../../../../src/pages/playground/model/run/script.ts";
import { STORIES } from "../../../../src/pages/playground/model/stories/stories.ts";
import { isOver, type Story } from "../../../../src/pages/playground/model/stories/story.ts";
import { lastVerdict, open } from "./play.ts";

async function playStory({ chapters, settings }: Story): Promise<Run> {
  const run = await open(settings);
  for (const chapter of chapters) {
    const begunMs = run.nowMs;
    for (const step of chapter.steps) await run.take(step);
    while (!isOver(chapter, run, begunMs)) await run.advance(1);
  }
  return run;
}

test.each(STORIES)(
  "the playground scenario $title ends with $ends, and its replay with $contrast.label with $contrast.ends",
  async (story) => {
    const played = await playStory(story);
    expect(lastVerdict(played)?.kind).toBe(story.ends);
    const run = await open({ ...story.settings, ...story.contrast.settings });
    const script = new Script(played.steps, { isExact: false });
    while (!script.isOver || run.isBusy) {
      const step = script.next(run);
      await (step === undefined ? run.advance(1) : run.take(step));
    }
    expect(lastVerdict(run)?.kind).toBe(story.contrast.ends);
    expect(story.contrast.ends).not.toBe(story.ends);
  },
);
