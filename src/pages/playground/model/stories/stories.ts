import { DEFAULT_SETTINGS } from "../cluster/settings.ts";
import type { Step } from "../run/step.ts";
import type { Story } from "./story.ts";

/** Longer than the nodes need to detect and repair a missed write. */
const REPAIR_MS = 1_500;

const write = (node: number): Step => ({ kind: "write", node });
const read = (node: number): Step => ({ kind: "read", node });
const LOSE_N3: readonly Step[] = [
  { kind: "cut", nodes: [1, 3] },
  { kind: "cut", nodes: [2, 3] },
];
const REJOIN_N3: readonly Step[] = [
  { kind: "join", nodes: [1, 3] },
  { kind: "join", nodes: [2, 3] },
];

const staleRead: Story = {
  id: "stale-read",
  title: "A stale read",
  question: "Can a read miss a write that was already acknowledged?",
  settings: { ...DEFAULT_SETTINGS, r: 1, w: 1 },
  chapters: [
    {
      sentence: "A client writes A through n1, and all three replicas store it.",
      steps: [write(1)],
    },
    { sentence: "The link between n1 and n3 goes down.", steps: [{ kind: "cut", nodes: [1, 3] }] },
    {
      sentence:
        "The client writes B. With W = 1, the write is acknowledged as soon as n1 stores it.",
      steps: [write(1)],
    },
    {
      sentence: "A client reads through n3. With R = 1, n3 reads only its own replica.",
      steps: [read(3)],
    },
  ],
  ends: "stale-read",
  contrast: { label: "R = W = 2", settings: { r: 2, w: 2 }, ends: "fresh" },
};

const quorum: Story = {
  id: "quorum",
  title: "A quorum read",
  question: "What changes when two of three replicas must respond?",
  settings: { ...DEFAULT_SETTINGS, r: 2, w: 2 },
  chapters: [
    {
      sentence: "A client writes A through n1, and all three replicas store it.",
      steps: [write(1)],
    },
    { sentence: "The link between n1 and n3 goes down.", steps: [{ kind: "cut", nodes: [1, 3] }] },
    {
      sentence:
        "The client writes B. With W = 2, the write is acknowledged once n1 and n2 store it.",
      steps: [write(1)],
    },
    {
      sentence: "A client reads through n3. With R = 2, n3 must also query n2.",
      steps: [read(3)],
    },
  ],
  ends: "fresh",
  contrast: { label: "R = W = 1", settings: { r: 1, w: 1 }, ends: "stale-read" },
};

const repair: Story = {
  id: "repair",
  title: "Read repair",
  question: "A replica has missed a write. How does it catch up?",
  settings: DEFAULT_SETTINGS,
  chapters: [
    {
      sentence: "The link between n1 and n3 is down, so n3 misses the write of A.",
      steps: [{ kind: "cut", nodes: [1, 3] }, write(1)],
    },
    {
      sentence: "The link is restored. No client reads, but background repair brings A to n3.",
      steps: [{ kind: "join", nodes: [1, 3] }],
      lastsMs: REPAIR_MS,
    },
    {
      sentence: "The link goes down again, and n3 misses B.",
      steps: [{ kind: "cut", nodes: [1, 3] }, write(1)],
    },
    {
      sentence: "n1 crashes. Only n2 has B, and n3 still has A.",
      steps: [{ kind: "kill", node: 1 }],
    },
    {
      sentence:
        "A client reads through n2. The read finds both values, and sends B to n3 before it returns.",
      steps: [read(2)],
    },
    { sentence: "A client reads through n3, whose own replica now has B.", steps: [read(3)] },
  ],
  ends: "fresh",
  // A read of one replica compares nothing, so it repairs nothing.
  contrast: { label: "R = 1", settings: { r: 1 }, ends: "stale-read" },
};

const carts: Story = {
  id: "carts",
  title: "Concurrent writes",
  question: "Two clients add to the same cart concurrently. Is one item lost?",
  settings: { ...DEFAULT_SETTINGS, mode: "siblings", habit: "cart" },
  chapters: [
    {
      sentence:
        "Two clients read an empty cart. One adds A through n1, the other adds B through n2.",
      steps: [write(1), write(2)],
    },
    {
      sentence: "A third client reads the cart through n3 and gets two siblings.",
      steps: [read(3)],
    },
    {
      sentence: "That client merges the siblings, adds C and writes the cart back.",
      steps: [write(3)],
    },
    { sentence: "What is in the cart now?", steps: [read(1)] },
  ],
  ends: "merged",
  contrast: { label: "mode lww", settings: { mode: "lww" }, ends: "lost-update" },
};

const clocks: Story = {
  id: "clocks",
  title: "Clock skew",
  question: "The last write wins. But which one was the last?",
  settings: { ...DEFAULT_SETTINGS, r: 1, w: 1 },
  chapters: [
    {
      sentence: "n3 is partitioned from the others, and its clock is one minute ahead.",
      steps: [...LOSE_N3, { kind: "clock", node: 3, aheadMs: 60_000 }],
    },
    { sentence: "A client writes A through n3.", steps: [write(3)] },
    { sentence: "Later, another client writes B through n1.", steps: [write(1)] },
    {
      sentence:
        "The network partition heals, and the replicas exchange the writes that they missed.",
      steps: REJOIN_N3,
      lastsMs: REPAIR_MS,
    },
    { sentence: "Which write wins?", steps: [read(1)] },
  ],
  ends: "wrong-order",
  contrast: { label: "R = W = 2", settings: { r: 2, w: 2 }, ends: "fresh" },
};

const strong: Story = {
  id: "strong",
  title: "A network partition",
  question: "The network splits. Which side can still serve a strong bucket?",
  settings: { ...DEFAULT_SETTINGS, mode: "strong" },
  chapters: [
    { sentence: "A client writes A through n1.", steps: [write(1)] },
    { sentence: "n3 is partitioned from the other two nodes.", steps: LOSE_N3 },
    { sentence: "n1 and n2 are a majority, so writing B succeeds.", steps: [write(1)] },
    { sentence: "n3 still has A. Does it return the stale value?", steps: [read(3)] },
  ],
  ends: "refused",
  contrast: {
    label: "lww, R = W = 1",
    settings: { mode: "lww", r: 1, w: 1 },
    ends: "stale-read",
  },
};

const disk: Story = {
  id: "disk",
  title: "A disk failure",
  question: "A node loses its disk. Is any data lost?",
  settings: DEFAULT_SETTINGS,
  chapters: [
    { sentence: "A client writes A through n1.", steps: [write(1)] },
    {
      sentence: "The disk of n1 fails, and its process crashes.",
      steps: [{ kind: "break", node: 1 }],
    },
    {
      sentence: "n1 restarts with an empty disk and resyncs from the other replicas.",
      steps: [{ kind: "start", node: 1 }],
    },
    { sentence: "Is A still there?", steps: [read(1)] },
  ],
  ends: "survived",
  contrast: { label: "N = 1", settings: { n: 1, r: 1, w: 1 }, ends: "lost-write" },
};

export const STORIES: readonly Story[] = [staleRead, quorum, repair, carts, clocks, strong, disk];
