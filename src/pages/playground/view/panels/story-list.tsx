import { useEffect, useRef } from "preact/hooks";
import { DEFAULT_SETTINGS } from "../../model/cluster/settings.ts";
import { STORIES } from "../../model/stories/stories.ts";
import type { Session } from "../play/session.ts";

export function StoryList({ session }: { session: Session }) {
  const { value: scene } = session.scene;
  const currentStory = "story" in scene ? scene.story : undefined;
  const list = useRef<HTMLElement>(null);
  useEffect(() => {
    // On a narrow screen the scenarios are in a row that scrolls horizontally.
    const current = list.current?.querySelector("[aria-current]");
    current?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [currentStory, scene.kind]);
  return (
    <nav ref={list} class="stories" aria-label="Scenarios">
      <ol>
        {STORIES.map((story, i) => (
          <li key={story.id}>
            <button
              type="button"
              aria-current={story === currentStory ? "true" : undefined}
              onClick={() => void session.openStory(story)}
            >
              <span class="number">{i + 1}</span> {story.title}
            </button>
          </li>
        ))}
        <li>
          <button
            type="button"
            aria-current={scene.kind === "free" ? "true" : undefined}
            onClick={() => void session.begin(DEFAULT_SETTINGS)}
          >
            <span class="number">∗</span> Sandbox
          </button>
        </li>
      </ol>
    </nav>
  );
}
