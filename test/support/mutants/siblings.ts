import type { Mutant } from "./mutant.ts";

/** What keeps concurrent versions apart, and whom a new one supersedes. */
export const SIBLINGS: Readonly<Record<string, Mutant>> = {
  "actor-not-renewed": {
    breaks: "a node that may have forgotten what it minted goes on under its old name",
    file: "src/node/store/directory",
    find: "before.clean ? actorEpochOf(before) : startEpoch",
    replace: "actorEpochOf(before)",
    also: [
      {
        file: "src/coordinator/siblings/siblings-sequencer",
        find: "this.#trust.doubt();",
        replace: ";",
      },
    ],
  },
  "actor-not-renewed-after-full-disk": {
    breaks: "a node whose batch failed on a full disk goes on under its old name",
    file: "src/node/store/store",
    find: "await directory.renew();",
    replace: "",
  },
  "context-ignored": {
    breaks: "a write supersedes what is there, whatever its writer has seen",
    seeds: 20,
    mode: "siblings",
    checkers: ["lost-siblings", "false-siblings"],
    file: "src/coordinator/siblings/siblings-sequencer",
    find: 'const context = plan.context ?? (blindWrites === "overwrite" ? seen : NOTHING_SEEN);',
    replace: "const context = seen;",
  },
  "blind-write-sees-own-disk-alone": {
    breaks:
      "a blind write that overwrites supersedes what its minter holds, not what it has learned",
    file: "src/coordinator/siblings/siblings-sequencer",
    find: 'const context = plan.context ?? (blindWrites === "overwrite" ? seen : NOTHING_SEEN);',
    replace:
      'const context = plan.context ?? (blindWrites === "overwrite" ? (before?.context ?? NOTHING_SEEN) : NOTHING_SEEN);',
  },
  "one-id-one-version": {
    breaks: "two versions of one write id are shown as one, whatever they say",
    file: "src/core/version/view",
    find: "a.writeId === b.writeId && contentHashOf(a) === contentHashOf(b)",
    replace: "a.writeId === b.writeId",
  },
  "context-of-any-key": {
    breaks: "a context of one key is taken for one of another",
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
    file: "src/core/version/siblings/siblings",
    find: "const seen = [...context].map(",
    replace:
      "const all = ([actor, stamp]) => (before?.entries ?? []).every((it) => it.actor !== actor || newestOf(it) <= stamp); const seen = [...context].filter(all).map(",
  },
  "deletes-take-nothing": {
    breaks: "a delete that leaves a value does not take away what its writer had seen",
    seeds: 50,
    mode: "siblings",
    checkers: ["false-siblings"],
    file: "src/core/version/siblings/siblings",
    find: "return encodeSiblings(key, known, remembered);",
    replace: "return encodeSiblings(key, before?.entries ?? known, remembered);",
  },
  "siblings-max-ignored": {
    breaks: "siblings grow without bound",
    file: "src/core/version/siblings/successor",
    find: "if (beside.length < siblingsMax)",
    replace: "if (true)",
  },
  "context-of-a-write-tells-too-much": {
    breaks:
      "the context of a write covers earlier versions of its minter that its writer never saw",
    seeds: 100,
    mode: "siblings",
    checkers: ["lost-siblings"],
    file: "src/core/version/siblings/successor",
    find: "isAlone && knowsOlder ?",
    replace: "only !== undefined ?",
  },
  "new-version-alone": {
    breaks: "a new version is sent out without the record that it belongs to",
    checkers: ["lost-siblings"],
    file: "src/coordinator/siblings/siblings-sequencer",
    find: "const record = successor(plan.key, before, {",
    replace: "const record = successor(plan.key, undefined, {",
  },
  "fold-discards": {
    breaks: "of two dots of one write the older one is superseded, and all before it of its actor",
    checkers: ["lost-siblings"],
    file: "src/core/version/siblings/siblings",
    find: "return [...merged.values()];",
    replace:
      "const all = [...merged.values()]; const newest = new Map(); for (const { version: v } of all.flatMap((it) => it.siblings)) newest.set(v.writeId, Math.max(newest.get(v.writeId) ?? 0, v.stamp)); return all.map((it) => { const older = it.siblings.filter((s) => newest.get(s.version.writeId) > s.stamp); const discarded = Math.max(it.discarded, ...older.map((s) => s.stamp)); return { ...it, discarded, siblings: it.siblings.filter((s) => s.stamp > discarded) }; });",
  },
  "dots-counted-by-the-record": {
    breaks: "a node numbers versions by the record that it holds, under one name for ever",
    checkers: ["lost-siblings", "one-dot"],
    file: "src/coordinator/siblings/siblings-sequencer",
    find: "const stamp = timestampAfter({\n            own: minted.stamp,\n            newest: newestKnown(newest, before, context),\n        });",
    replace:
      "const actor = modules.timestamps.actor; const held = before?.context.get(actor) ?? 0; const stamp = Math.max(held, context.get(actor) ?? 0) + 1;",
    also: [
      {
        file: "src/node/store/directory",
        find: "before.clean ? actorEpochOf(before) : startEpoch",
        replace: "actorEpochOf(before)",
      },
      {
        file: "src/coordinator/siblings/siblings-sequencer",
        find: "this.#trust.doubt();",
        replace: ";",
      },
    ],
  },
  "new-name-past-the-queue": {
    breaks:
      "a node whose new name did not fit on its disk acknowledges what a restart will not find",
    checkers: ["lost-siblings"],
    file: "src/node/store/store",
    find: "this.directory.renew((writes) => this.put(...writes))",
    replace: "this.directory.renew()",
  },
  "older-siblings-expire-too": {
    breaks: "a sibling that expires takes along those of its actor that were written before",
    seeds: 100,
    mode: "siblings",
    workload: "forgetting",
    checkers: ["lost-siblings"],
    file: "src/core/version/siblings/dead-siblings",
    find: "entry.siblings.findIndex((sibling) => !isDead(sibling));",
    replace: "entry.siblings.findLastIndex(isDead) + 1;",
  },
  "refused-by-own-disk-is-nothing": {
    breaks: "a node goes on under its old name although its disk lacks what it sent out",
    checkers: ["lost-siblings"],
    file: "src/coordinator/siblings/siblings-sequencer",
    find: "this.#trust.lose();",
    replace: ";",
  },
  "minter-ignores-write-id": {
    breaks: "a retry among siblings is minted anew although the write was acknowledged",
    file: "src/coordinator/siblings/siblings-sequencer",
    find: "if (witnesses.length > 0)",
    replace: "if (false)",
  },
};
