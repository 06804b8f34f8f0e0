/**
 * Why a running process refuses a peer connection, where the cause is configuration and not the network.
 *
 * - `secret`: the two nodes have no secret in common.
 * - `other-cluster`: the process belongs to a cluster with another id or identity.
 * - `other-node`: the process at that address has another node id.
 * - `peer-list`: the two nodes were started with different `--peers` lists.
 */
export type RefusalKind = "secret" | "other-cluster" | "other-node" | "peer-list";

/** Released nodes send these sentences in the handshake, so their wording is part of the wire format. */
const SENTENCES: readonly (readonly [RefusalKind, RegExp])[] = [
  ["secret", /^the peer does not (accept this node's|know the) secret$/],
  ["other-cluster", /^(this is cluster '|'[^']+' belongs to another cluster)/],
  ["other-node", /^this is node '/],
  ["peer-list", /^epoch \S+ is not \S+: the peer lists differ/],
];

/** Decodes the reason of a failed handshake. @returns undefined for any other reason, such as a network error */
export function refusalKindOf(reason: string): RefusalKind | undefined {
  const sentence = reason.replace(/^refused: /, "");
  return SENTENCES.find(([, pattern]) => pattern.test(sentence))?.[0];
}
