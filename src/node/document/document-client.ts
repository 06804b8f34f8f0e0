import type { Answer } from "../../core/answer.ts";
import { DecodeError } from "../../core/encoding/codec.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import type { NodeId } from "../../core/ids.ts";
import type { ClusterDocument } from "../../core/layout/cluster-document.ts";
import { decodeDocumentReply } from "../../core/messages/answer.ts";
import { readDocument } from "../../core/messages/document.ts";
import type {
  DocumentAnswer,
  DocumentQuestion,
  DocumentRequest,
} from "../../core/messages/document.ts";
import type { DocumentVote, VoteRequest } from "../../core/messages/document-vote.ts";
import type { Instant } from "../../ports/clock.ts";
import { askPeer } from "../ask-peer.ts";
import type { AskModules } from "../ask-peer.ts";

/** Asks members about the cluster document. */
export class DocumentClient {
  readonly #modules: AskModules;

  constructor(modules: AskModules) {
    this.#modules = modules;
  }

  /** @throws KvError the failure that the member reports */
  async ask(
    member: NodeId,
    question: DocumentQuestion,
    deadline: Instant,
  ): Promise<Answer<ClusterDocument>> {
    const before = this.#modules.document();
    const answer = await this.#told(member, question, deadline);
    if (answer.kind !== "ok") return answer;
    try {
      if (answer.value.kind !== "document") throw new DecodeError("no document");
      const json = answer.value.document;
      // A document that names no layout has the first one, which this node may have left behind while it waited.
      const { layout } = fieldsOf(json)?.has("layout") === true ? this.#modules.document() : before;
      return { kind: "ok", value: readDocument(json, layout) };
    } catch (error) {
      if (error instanceof DecodeError) return { kind: "unknown", reason: "damaged-answer" };
      throw error;
    }
  }

  /** @throws KvError the failure that the member reports */
  async vote(
    member: NodeId,
    question: VoteRequest,
    deadline: Instant,
  ): Promise<Answer<DocumentVote>> {
    const answer = await this.#told(member, question, deadline);
    if (answer.kind !== "ok") return answer;
    if (answer.value.kind === "vote") return { kind: "ok", value: answer.value.vote };
    return { kind: "unknown", reason: "damaged-answer" };
  }

  async #told(
    member: NodeId,
    question: DocumentRequest,
    deadline: Instant,
  ): Promise<Answer<Exclude<DocumentAnswer, { readonly kind: "failed" }>>> {
    const request = { kind: "document", question } as const;
    const asked = { peer: member, request, deadline };
    const answer = await askPeer(asked, decodeDocumentReply, this.#modules);
    if (answer.kind !== "ok") return answer;
    if (answer.value.kind === "failed") throw answer.value.error;
    return { kind: "ok", value: answer.value };
  }
}
