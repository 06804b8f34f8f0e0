import { expect, test } from "vitest";
import { compactAndWait, problemsOf } from "../../../../src/cli/status/compaction.ts";
import type { CompactionProgress, MemberCompaction } from "../../../../src/core/compaction.ts";

const DONE: CompactionProgress = {
  phase: "done",
  collectedRecords: 1,
  bytesBefore: 2,
  bytesAfter: 1,
  kept: [],
  blockers: [],
};

function member(
  node: string,
  compaction: CompactionProgress | null,
  problem: string | null = null,
): MemberCompaction {
  return { node, problem, compaction };
}

test("kv compact takes neither a restarted member nor one that missed the request for a success", async () => {
  const running = { ...DONE, phase: "collecting" } as const;
  const started = [
    member("n1", running),
    member("n2", running),
    member("n3", null, "it is unreachable"),
  ];
  const polled = [member("n1", DONE), member("n2", null), member("n3", DONE)];
  const status = await compactAndWait(
    {
      startCompaction: () => Promise.resolve({ members: started }),
      compactionStatus: () => Promise.resolve({ members: polled }),
    },
    { note: () => Promise.resolve() },
    { deadline: Infinity, signal: new AbortController().signal },
  );
  expect(problemsOf(status)).toEqual(["n2: it restarted meanwhile", "n3: it is unreachable"]);
});
