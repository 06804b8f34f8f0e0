// A story is a guided scenario of the playground. Its contrast is the same scenario with one setting changed.
import { expect, test } from "vitest";
import type { Settings } from "../../../../src/pages/playground/model/cluster/settings.ts";
import type { Run } from "../../../../src/pages/playground/model/run/run.ts";
import { STORIES } from "../../../../src/pages/playground/model/stories/stories.ts";
import { isOver, type Story } from "../../../../src/pages/playground/model/stories/story.ts";
import { lastVerdict, open } from "./play.ts";

async function playStory(
  { chapters, settings }: Story,
  change: Partial<Settings> = {},
): Promise<Run> {
  const run = await open({ ...settings, ...change });
  for (const chapter of chapters) {
    const begunMs = run.nowMs;
    for (const step of chapter.steps) await run.take(step);
    while (!isOver(chapter, run, begunMs)) await run.advance(1);
  }
  return run;
}

test.each(STORIES)("the playground scenario $title ends with the result $ends", async (story) => {
  expect(lastVerdict(await playStory(story))?.kind).toBe(story.ends);
});

test.each(STORIES)(
  "the playground scenario $title ends with the result $contrast.ends when rerun with the option $contrast.label",
  async (story) => {
    const { ends, settings } = story.contrast;
    expect(lastVerdict(await playStory(story, settings))?.kind).toBe(ends);
  },
);
