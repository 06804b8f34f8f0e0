import type { Edit, Mutant } from "./mutant.ts";

/** For bugs that need two concurrent versions of one actor, which sub-actors make rare. */
const WITHOUT_SUB_ACTORS: Edit = {
  file: "src/core/version/siblings/successor",
  find: "if (isFullySeen(own))",
  replace: "if (true)",
};

/** Mutants of siblings: tracking concurrent versions, and which ones a write supersedes. */
export const SIBLINGS: Readonly<Record<string, Mutant>> = {
  "actor-not-renewed": {
    breaks: "a node that may have lost versions that it created keeps its actor id",
    file: "src/node/replica/store/directory",
    find: "before.clean ? actorGenerationOf(before) : incarnation",
    replace: "actorGenerationOf(before)",
    also: [
      {
        file: "src/coordinator/sequencer/siblings/siblings-sequencer",
        find: "this.#trust.distrustUnlessNew();",
        replace: ";",
      },
    ],
  },
  "actor-not-renewed-after-full-disk": {
    breaks: "a node whose batch failed on a full disk keeps its actor id",
    file: "src/node/replica/store/store",
    find: "await directory.renewActor();",
    replace: "",
  },
  "context-ignored": {
    breaks: "a write supersedes all siblings, whatever its writer has seen",
    seeds: 20,
    mode: "siblings",
    checkers: ["lost-siblings", "false-siblings"],
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "let context = plan.write.context ?? (isBlind ? query.seen : NOTHING_SEEN);",
    replace: "let context = query.seen;",
  },
  "blind-write-uses-local-context": {
    breaks:
      "a blind overwrite supersedes what its sequencer stores, not what the timestamp query phase found",
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "const before = await readLocalRecord(plan, startBy, modules);",
    replace:
      "const before = await readLocalRecord(plan, startBy, modules); if (isBlind) context = before?.context ?? NOTHING_SEEN;",
    also: [
      {
        file: "src/coordinator/sequencer/siblings/siblings-sequencer",
        find: "context = await settle({ ...plan, until: startBy }, stable, modules);",
        replace: ";",
      },
    ],
  },
  "siblings-merged-by-write-id": {
    breaks: "two versions with one write id are returned as one, even if their values differ",
    file: "src/core/version/view",
    find: "a.writeId === b.writeId && contentHashOf(a) === contentHashOf(b)",
    replace: "a.writeId === b.writeId",
  },
  "context-of-other-key-accepted": {
    breaks: "a context of one key is accepted for another key",
    seeds: 200,
    first: 11,
    mode: "siblings",
    checkers: ["lost-siblings"],
    file: "src/core/causal/context-tokens",
    find: "[Uint8Array.of(key.length >> 8, key.length), key, context]",
    replace: "[context]",
  },
  "contexts-cover-all-or-nothing": {
    breaks:
      "a context supersedes an actor's versions only if it has seen all of them, as without dots",
    seeds: 20,
    first: 3,
    mode: "siblings",
    checkers: ["false-siblings"],
    file: "src/core/causal/vector-clock",
    find: "context.forEach((discarded, actor) =>",
    replace:
      "const all = ([actor, timestamp]) => entries.every((it) => it.actor !== actor || newestOf(it) <= timestamp); new Map([...context].filter(all)).forEach((discarded, actor) =>",
    also: [WITHOUT_SUB_ACTORS],
  },
  "delete-keeps-seen-siblings": {
    breaks: "a delete that leaves a sibling does not remove those that its writer had seen",
    seeds: 50,
    mode: "siblings",
    checkers: ["false-siblings"],
    file: "src/core/version/siblings/siblings",
    find: "recordOf(known)",
    replace: "recordOf(stored)",
  },
  "siblings-max-ignored": {
    breaks: "siblings grow without bound",
    file: "src/core/version/siblings/successor",
    find: "if (remaining.length < siblingsMax)",
    replace: "if (true)",
  },
  "context-of-a-write-covers-too-much": {
    breaks:
      "the context of a write covers earlier versions of its sequencer that its writer never saw",
    seeds: 100,
    mode: "siblings",
    checkers: ["lost-siblings"],
    file: "src/core/version/siblings/successor",
    find: "isAlone && knowsOlder ?",
    replace: "only !== undefined ?",
    also: [WITHOUT_SUB_ACTORS],
  },
  "version-replicated-without-siblings": {
    breaks: "a new version is replicated without the record that it belongs to",
    checkers: ["lost-siblings"],
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "const record = successor(plan.key, before, write)",
    replace: "const record = successor(plan.key, undefined, write)",
    also: [WITHOUT_SUB_ACTORS],
  },
  "deduplication-drops-siblings": {
    breaks:
      "the older of two dots of one write is superseded, with all earlier versions of its actor",
    checkers: ["lost-siblings"],
    file: "src/core/causal/vector-clock",
    find: "return [...merged.values()];",
    replace:
      "const all = [...merged.values()]; const newest = new Map(); for (const { version: v } of all.flatMap((it) => it.siblings)) newest.set(v.writeId, Math.max(newest.get(v.writeId) ?? 0, v.timestamp)); return all.map((it) => { const older = it.siblings.filter((s) => newest.get(s.version.writeId) > s.timestamp); const discarded = Math.max(it.discarded, ...older.map((s) => s.timestamp)); return { ...it, discarded, siblings: it.siblings.filter((s) => s.timestamp > discarded) }; });",
    also: [WITHOUT_SUB_ACTORS],
  },
  "dots-reused-after-data-loss": {
    breaks:
      "a node numbers versions from the record that it stores, and never changes its actor id",
    checkers: ["lost-siblings", "one-dot"],
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "const timestamp = timestampAfter({\n      own: assigned.timestamp,\n      newest: highestTimestamp(query.newest, before, context),\n    });",
    replace:
      "const self = modules.timestamps.actor.slice(0, 16); const held = [...(before?.context ?? []), ...context].filter(([it]) => it.startsWith(self)); const timestamp = Math.max(0, ...held.map(([, it]) => it)) + 1;",
    also: [
      {
        file: "src/node/replica/store/directory",
        find: "before.clean ? actorGenerationOf(before) : incarnation",
        replace: "actorGenerationOf(before)",
      },
      {
        file: "src/coordinator/sequencer/siblings/siblings-sequencer",
        find: "this.#trust.distrustUnlessNew();",
        replace: ";",
      },
    ],
  },
  "actor-renewal-skips-commit-queue": {
    breaks:
      "a node whose new actor id did not fit on its disk acknowledges writes that a restart loses",
    checkers: ["lost-siblings"],
    file: "src/node/replica/store/store",
    find: "this.directory.renewActor((writes) => this.put(...writes))",
    replace: "this.directory.renewActor()",
  },
  "older-siblings-expire-too": {
    breaks: "an expiring sibling also removes the earlier siblings of its actor",
    seeds: 100,
    mode: "siblings",
    workload: "forgetting",
    checkers: ["lost-siblings"],
    file: "src/core/version/siblings/dead-siblings",
    find: "entry.siblings.findIndex((sibling) => !isDead(sibling));",
    replace: "entry.siblings.findLastIndex(isDead) + 1;",
  },
  "actor-kept-after-local-write-error": {
    breaks: "a node keeps its actor id although its disk lacks versions that it has replicated",
    checkers: ["lost-siblings"],
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "this.#trust.noteLostVersion();",
    replace: ";",
  },
  "sequencer-ignores-write-id": {
    breaks: "a retry of an acknowledged siblings write creates a new version",
    file: "src/coordinator/sequencer/siblings/siblings-sequencer",
    find: "if (witnesses.length > 0)",
    replace: "if (false)",
  },
};
