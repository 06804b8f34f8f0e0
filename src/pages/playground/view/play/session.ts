import { batch, signal } from "@preact/signals";
import {
  addressOf,
  addressOfStory,
  parseAddress,
  type Recording,
} from "../../model/address/address.ts";
import { replay } from "../../model/address/replay.ts";
import type { Sizes } from "../../model/clients/requests.ts";
import { possible, DEFAULT_SETTINGS, type Settings } from "../../model/cluster/settings.ts";
import { Run } from "../../model/run/run.ts";
import { Script } from "../../model/run/script.ts";
import type { Step } from "../../model/run/step.ts";
import { STORIES } from "../../model/stories/stories.ts";
import type { Story } from "../../model/stories/story.ts";
import { Player } from "./player.ts";
import { guideOf, isLastChapter, isIdle, sceneOf, type Scene } from "./scene.ts";

/** The pause between chapters during autoplay. */
const READING_MS = 1_800;

/** The state of the playground page, which shows one run at a time. */
export class Session {
  readonly scene = signal<Scene>({ kind: "free" });
  readonly settings = signal<Settings>(DEFAULT_SETTINGS);
  readonly isOpening = signal(true);
  /** A message about an invalid link or an internal error. */
  readonly trouble = signal<string | undefined>(undefined);
  readonly player = new Player({
    isIdle: (run) => isIdle(this.scene.value, run),
    onIdle: (run) => this.#onIdle(run),
    onError: (error) => this.#fail(error),
  });
  /** The settings that the user has chosen. A strong bucket overrides R and W, which apply again in the next mode. */
  #chosen = DEFAULT_SETTINGS;
  /** Counts the requested runs. Only the latest one is shown. */
  #requestedRuns = 0;
  /** The number of chapters that the user has requested and that have not begun. */
  #wanted = 0;

  /** Opens the scenario or recording in a URL fragment. */
  async follow(hash: string): Promise<void> {
    const address = parseAddress(hash);
    if (address.kind === "recording") return this.#replay(address.recording);
    const [first] = STORIES;
    const story = address.kind === "story" ? address.story : first;
    if (story !== undefined) await this.openStory(story);
    if (address.kind === "broken") this.trouble.value = address.why;
  }

  async openStory(story: Story): Promise<void> {
    const scene = { kind: "story", story, begun: 0, begunMs: 0, isAuto: false } as const;
    if (await this.#open(story.settings, scene))
      history.replaceState(null, "", addressOfStory(story));
  }

  /** Queues the next chapter, which begins when the earlier ones have finished. */
  next(): void {
    this.#wanted += 1;
    if (this.player.isMoving.value || this.isOpening.value) return this.player.fastForward();
    this.#begin();
  }

  #begin(): void {
    const { scene } = this;
    const { run } = this.player;
    const storyScene = scene.value.kind === "story" ? scene.value : undefined;
    const chapter = storyScene?.story.chapters[storyScene.begun];
    if (storyScene === undefined || chapter === undefined || run === undefined) {
      this.#wanted = 0;
      return;
    }
    this.#wanted -= 1;
    scene.value = { ...storyScene, begun: storyScene.begun + 1, begunMs: run.nowMs };
    this.player.press(...chapter.steps);
    if (this.#wanted > 0) this.player.fastForward();
    else this.player.play();
  }

  startAutoplay(): void {
    if (this.scene.value.kind !== "story") return;
    this.scene.value = { ...this.scene.value, isAuto: true };
    if (!this.player.isMoving.value) this.next();
  }

  /** Stops autoplay after the current chapter. */
  wait(): void {
    if (this.scene.value.kind !== "story") return;
    this.scene.value = { ...this.scene.value, isAuto: false };
  }

  /** Resumes playback. At the end of a recording, it switches to the sandbox. */
  resume(): void {
    const { run } = this.player;
    if (
      run !== undefined &&
      this.scene.value.kind === "recording" &&
      isIdle(this.scene.value, run)
    ) {
      this.scene.value = { kind: "free" };
    }
    this.player.play();
  }

  /** Takes steps chosen by the user, which switches to the sandbox. */
  do(...steps: readonly Step[]): void {
    if (this.scene.value.kind !== "free") this.scene.value = { kind: "free" };
    this.player.press(...steps);
  }

  /** Sets R or W for the next requests, and for the runs that follow. */
  choose(size: Partial<Sizes>): void {
    if (this.isOpening.value) return void this.begin(size);
    const { r, w } = { ...this.settings.value, ...this.player.sizes, ...size };
    this.do({ kind: "sizes", r, w });
  }

  link(): string {
    const { run } = this.player;
    // A scenario that has not begun keeps its own address.
    if (run !== undefined && (run.steps.length > 0 || this.scene.value.kind !== "story"))
      history.replaceState(null, "", addressOf(run, guideOf(this.scene.value)));
    return location.href;
  }

  /** Starts a new sandbox run. */
  async begin(change: Partial<Settings> = {}): Promise<void> {
    const sizes = this.settings.value.mode === "strong" ? undefined : this.player.sizes;
    if (await this.#open({ ...this.#chosen, ...sizes, ...change }, { kind: "free" })) this.link();
  }

  /** Replays the same steps, optionally with other settings. */
  async repeat(change: Partial<Settings> = {}, label = ""): Promise<void> {
    const { run } = this.player;
    if (run === undefined) return;
    const isExact = Object.keys(change).length === 0;
    const keepsSizes = change.r === undefined && change.w === undefined;
    const steps = run.steps.filter(({ step }) => keepsSizes || step.kind !== "sizes");
    const { value: before } = this.scene;
    const story = "story" in before ? before.story : undefined;
    const scene: Scene = isExact ? before : { kind: "variation", change: label, story };
    await this.#open({ ...run.cluster.settings, ...change }, scene, new Script(steps, { isExact }));
  }

  async #open(wanted: Settings, scene: Scene, script?: Script): Promise<boolean> {
    const settings = possible(wanted);
    this.#chosen = wanted;
    this.settings.value = settings;
    return this.#show(scene, async () => ({ run: await Run.open(settings, drain), script }));
  }

  async #replay(recording: Recording): Promise<void> {
    const { settings } = recording;
    this.#chosen = settings;
    this.settings.value = settings;
    await this.#show(sceneOf(recording), async () => {
      const { isSame, run } = await replay(recording, drain);
      if (!isSame) {
        this.trouble.value =
          "This link was created by another version of Quorate, so the same steps gave a different result here.";
      }
      return { run };
    });
  }

  /** @returns false if another run was requested in the meantime, or this one failed to open */
  async #show(
    scene: Scene,
    open: () => Promise<{ readonly run: Run; readonly script?: Script | undefined }>,
  ): Promise<boolean> {
    const number = ++this.#requestedRuns;
    batch(() => {
      this.isOpening.value = true;
      this.trouble.value = undefined;
      this.#wanted = 0;
      this.scene.value = scene;
      this.player.leave();
    });
    try {
      const { run, script } = await open();
      if (number !== this.#requestedRuns) return false;
      batch(() => {
        this.isOpening.value = false;
        this.player.show(run, script);
      });
      if (this.#wanted > 0) this.#begin();
      return true;
    } catch (error) {
      if (number === this.#requestedRuns) this.#fail(error);
      return false;
    }
  }

  #onIdle(run: Run): void {
    const { value: scene } = this.scene;
    // Pause, so that messages in flight at the end of the recording stay where they were.
    if (scene.kind === "recording" && run.isBusy) this.player.pause();
    if (run.steps.length > 0) history.replaceState(null, "", addressOf(run, guideOf(scene)));
    if (this.#wanted > 0) return this.#begin();
    if (scene.kind !== "story" || !scene.isAuto || scene.begun === 0 || isLastChapter(scene))
      return;
    setTimeout(() => {
      if (this.scene.value === scene && !this.player.isPaused.value) this.next();
    }, READING_MS);
  }

  #fail(error: unknown): void {
    this.isOpening.value = false;
    this.trouble.value = `The playground hit an internal error (${String(error)}). Please report it with a link to this run.`;
  }
}

const { port1, port2 } = new MessageChannel();
/** There can be several waiters when a run starts before the previous one has stopped. */
const waiting: (() => void)[] = [];

port1.onmessage = () => waiting.shift()?.();

/** Resolves in a new macrotask, after all pending promise callbacks have run. */
function drain(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    port2.postMessage(undefined);
  });
}
