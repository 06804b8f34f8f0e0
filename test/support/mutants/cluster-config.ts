import type { Mutant } from "./mutant.ts";

/** How a majority decides the cluster document, and who may act by it. */
export const DOCUMENTS: Readonly<Record<string, Mutant>> = {
  "document-decided-by-one": {
    breaks: "one vote decides the next cluster document",
    file: "src/node/cluster-config/majority-changes",
    find: "if (votes.granted >= votes.needed)",
    replace: "if (votes.granted >= 1)",
  },
  "accepted-document-ignored": {
    breaks: "a proposer puts its own document in the place of one that may be decided",
    file: "src/node/cluster-config/majority-changes",
    find: "(vote.granted ? (vote.accepted ?? []) : [])",
    replace: "[]",
  },
  "vote-forgotten-at-restart": {
    breaks: "a restarted member has forgotten which document it had accepted",
    file: "src/node/cluster-config/ballots",
    find: "return new Ballots(modules, entry);",
    replace: "return new Ballots(modules, undefined);",
  },
  "vote-of-another-directory": {
    breaks: "a member votes although it has lost the directory that its vote is bound to",
    file: "src/node/cluster-config/majority-changes",
    find: "vote.granted && isVoter(document, id, vote)",
    replace: "vote.granted",
  },
  "acts-without-the-right": {
    breaks: "a node that is cut off goes on by a document that a majority may have replaced",
    checkers: ["regular"],
    file: "src/node/membership/config-lease",
    find: "return clock.now() < this.#until.at && clock.wallMs() < this.#until.wallMs;",
    replace: "return true;",
  },
  "change-counts-at-once": {
    breaks: "a change counts although members that did not hear of it still act by the one before",
    checkers: ["regular"],
    file: "src/node/cluster-config/majority-changes",
    find: "while (this.#versionInEffect < document.version)",
    replace: "while (false)",
  },
  "n-falls-without-a-copy": {
    breaks: "where N falls the replicas that stay are taken to hold everything",
    checkers: ["regular"],
    file: "src/core/layout/layout",
    find: "return isFalling ? coming :",
    replace: "return",
  },
  "dead-members-copied-from": {
    breaks: "a transfer waits for copies from members that are dead for good",
    file: "src/core/layout/layout",
    find: ".filter((node) => !this.isDead(node))",
    replace: "",
  },
};
