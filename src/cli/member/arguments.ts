import { InvalidArgumentError } from "commander";
import { addressText } from "../../core/address.ts";
import { parsePeers } from "../../core/config/config.ts";
import { KvError } from "../../core/errors.ts";
import { parseBucketName, parseNodeId, parseZone, type NodeId } from "../../core/ids.ts";
import type { Member } from "../../core/layout/member.ts";

/** Parsers for member ids, zones, weights and N. A list is comma-separated, or given by repeating the option. */

export function peer(text: string): Member {
  const [first, ...others] = asArgument(() => parsePeers(text));
  if (first === undefined || others.length > 0)
    throw new InvalidArgumentError("It must be exactly one node.");
  return first;
}

interface MemberSpec {
  readonly id: string;
  readonly address: string;
  readonly zone: string | null;
  readonly weight?: number;
}

export function peers(text: string, before: readonly MemberSpec[] = []): readonly MemberSpec[] {
  return [...before, ...asArgument(() => parsePeers(text)).map(memberSpec)];
}

export function memberSpec({ address, id, weight: share, zone: place }: Member): MemberSpec {
  const spec = { id, address: addressText(address), zone: place ?? null };
  return share === undefined ? spec : { ...spec, weight: share };
}

export function nodeId(text: string): NodeId {
  return asArgument(() => parseNodeId(text));
}

export function nodeIds(text: string, before: readonly NodeId[] = []): readonly NodeId[] {
  return [...before, ...text.split(",").map(nodeId)];
}

/** Weights are integers, so that every node computes the same placement. */
export function weight(text: string): number {
  if (/^([1-9]\d?|100)$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It must be a whole number from 1 to 100.");
}

/** `none` removes the zone. */
export function zone(text: string): string | null {
  return text === "none" ? null : asArgument(() => parseZone(text));
}

export type Pairs<T> = ReadonlyMap<string, T>;

export function zones(text: string, before?: Pairs<string | null>): Pairs<string | null> {
  return pairs(text, before, { name: nodeId, value: zone, looks: "ID=ZONE" });
}

export function weights(text: string, before?: Pairs<number>): Pairs<number> {
  return pairs(text, before, { name: nodeId, value: weight, looks: "ID=NUMBER" });
}

export function replicaCounts(text: string, before?: Pairs<number>): Pairs<number> {
  const name = (word: string): string => asArgument(() => parseBucketName(word));
  return pairs(text, before, { name, value: replicas, looks: "BUCKET=N" });
}

function replicas(text: string): number {
  if (/^[1-9]\d?$/.test(text)) return Number(text);
  throw new InvalidArgumentError("N must be a whole number, 1 or more.");
}

function pairs<T>(
  text: string,
  before: Pairs<T> = new Map(),
  of: {
    readonly name: (text: string) => string;
    readonly value: (text: string) => T;
    readonly looks: string;
  },
): Pairs<T> {
  const all = new Map(before);
  for (const pair of text.split(",")) {
    const at = pair.indexOf("=");
    if (at < 1 || at === pair.length - 1) {
      throw new InvalidArgumentError(`It must be ${of.looks}, or a comma-separated list of these.`);
    }
    const name = of.name(pair.slice(0, at));
    if (all.has(name)) throw new InvalidArgumentError(`${name} is given twice.`);
    all.set(name, of.value(pair.slice(at + 1)));
  }
  return all;
}

function asArgument<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw error instanceof KvError ? new InvalidArgumentError(error.message) : error;
  }
}
