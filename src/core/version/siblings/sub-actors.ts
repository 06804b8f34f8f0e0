import { assert } from "../../assert.ts";
import type { ActorId } from "../../ids.ts";

// A causal context covers all of an actor's versions up to a timestamp, so it cannot name only the second of two
// concurrent versions of one actor. A node therefore creates the second under a sub-actor. To every record, context and
// release, that is an ordinary actor. Its id is that of the node's actor, with the top 6 bits of the generation replaced:
//
//     data directory, 64 bits | 1 | index, 5 bits | the generation's low 26 bits
//
// Invariant: a sub-actor changes whenever its node's actor does, so the disk has all versions of both. Generations grow
// by at most 4,096 at a time: their low bits can recur only after 16,384 renewals, and the top bit needs 524,288.

export const SUB_ACTORS_MAX = 32;
const DIRECTORY_DIGITS = 16;
const GENERATIONS = 2 ** 26;

export function subActorOf(actor: ActorId, index: number): ActorId {
  assert(index >= 0 && index < SUB_ACTORS_MAX, "the index of a sub-actor fits into 5 bits");
  const suffix = (SUB_ACTORS_MAX + index) * GENERATIONS + generationOf(actor);
  return (actor.slice(0, DIRECTORY_DIGITS) + suffix.toString(16)) as ActorId;
}

/** A name that a node's actor shares with its sub-actors only. Sets and counts store it, so it must never change. */
export function familyOf(actor: ActorId): string {
  return `${actor.slice(0, DIRECTORY_DIGITS)}.${generationOf(actor).toString(36)}`;
}

function generationOf(actor: ActorId): number {
  return Number.parseInt(actor.slice(DIRECTORY_DIGITS), 16) % GENERATIONS;
}

export function isSubActor(actor: ActorId): boolean {
  return actor.charAt(DIRECTORY_DIGITS) >= "8";
}
