import { documentJson } from "../../core/layout/document-json.ts";
import { isLater, parseAccepted, parseBallot } from "../../core/messages/document-vote.ts";
import type {
  AcceptedDocument,
  DocumentBallot,
  DocumentVote,
  VoteRequest,
} from "../../core/messages/document-vote.ts";
import { fieldsOf } from "../../core/encoding/json-fields.ts";
import { KvError } from "../../core/errors.ts";
import { readDocument } from "../../core/messages/document.ts";
import type { Storage } from "../../ports/storage.ts";
import type { ActingRight } from "../membership/acting-right.ts";
import type { Coordinators } from "../membership/coordinators.ts";
import type { ConfigurationPropagation } from "../membership/configuration-propagation.ts";
import { OneAtATime } from "../one-at-a-time.ts";
import type { Resync } from "../resync/resync.ts";
import { decodeMeta, encodeMeta, metaKey } from "../store/meta.ts";
import type { Store } from "../store/store.ts";
import type { Documents } from "./documents.ts";

const BALLOT_KEY = metaKey("ballot");

/** What this member has promised and accepted of the document that is to be decided next. */
interface Entry {
  readonly version: number;
  readonly promised: DocumentBallot;
  readonly accepted?: AcceptedDocument | undefined;
}

interface BallotsModules {
  readonly coordinators: Pick<Coordinators, "quietMs">;
  readonly documents: Pick<Documents, "adopt" | "current" | "stored">;
  readonly membership: {
    readonly propagation: Pick<ConfigurationPropagation, "previousLeaseAgesMs">;
    readonly actingRight: Pick<ActingRight, "onAccepted">;
  };
  readonly resync: Pick<Resync, "hasListened">;
  readonly store: Pick<Store, "directory" | "pledge" | "space">;
}

/**
 * This member's vote on the next cluster document. Documents are decided one after the other, each by single-decree
 * Paxos (Lamport, "Paxos Made Simple", 2001) among the voters of the one before. Whatever a member promises or accepts
 * is on its disk before it says so, because a majority may rely on it.
 */
export class Ballots {
  readonly #modules: BallotsModules;
  #entry: Entry | undefined;
  readonly #voting = new OneAtATime();

  private constructor(modules: BallotsModules, entry: Entry | undefined) {
    this.#modules = modules;
    this.#entry = entry;
  }

  /** @throws KvError `directory-damaged`: a forgotten promise could help to decide what it had ruled out. */
  static async open(storage: Storage, modules: BallotsModules): Promise<Ballots> {
    const [bytes] = await storage.getMany([BALLOT_KEY]);
    if (bytes === undefined) return new Ballots(modules, undefined);
    const entry = parseEntry(decodeMeta(BALLOT_KEY, bytes));
    if (entry !== undefined) {
      if (entry.accepted !== undefined) tellAccepted(entry, modules);
      return new Ballots(modules, entry);
    }
    throw new KvError(
      "directory-damaged",
      "the directory's vote on the cluster document is damaged",
    );
  }

  /** Answers one request after the other. */
  answer(request: VoteRequest): Promise<DocumentVote> {
    return this.#voting.run(() => this.#vote(request));
  }

  async #vote(request: VoteRequest): Promise<DocumentVote> {
    const { coordinators, documents, membership, resync, store } = this.#modules;
    if (request.ask === "take") {
      const document = readDocument(request.document, documents.current.layout);
      await documents.adopt(document);
      const granted = documents.current.version >= document.version;
      const { quietMs } = coordinators;
      return this.#told({
        granted,
        quietMs: membership.propagation.previousLeaseAgesMs(),
        ...(Number.isFinite(quietMs) && { coordinatorsQuietMs: quietMs }),
      });
    }
    const { version } = await documents.stored();
    if (version >= request.version) {
      return this.#told({ granted: false, decided: documentJson(documents.current) });
    }
    // It has yet to get the document before, whose voters decide this one: the next heartbeat tells of it.
    if (version < request.version - 1) return this.#told({ granted: false });
    // Until the others have had the time to say so, the directory may lack what it has promised.
    if (!resync.hasListened || store.directory.isForsaken) return this.#told({ granted: false });
    const entry = this.#entry?.version === request.version ? this.#entry : undefined;
    const { ballot } = request;
    const isPassed =
      entry !== undefined &&
      (request.ask === "promise"
        ? !isLater(ballot, entry.promised)
        : isLater(entry.promised, ballot));
    if (isPassed) return this.#told({ granted: false, promised: entry.promised });
    if (!store.space.admits("upkeep")) {
      throw new KvError("change-unknown", "this member has no disk space for another document");
    }
    const accepted =
      request.ask === "accept" ? { ballot, document: request.document } : entry?.accepted;
    const next = { version: request.version, promised: ballot, ...(accepted && { accepted }) };
    await store.pledge({ key: BALLOT_KEY, value: encodeMeta(BALLOT_KEY, next) });
    this.#entry = next;
    if (accepted !== undefined) tellAccepted(next, this.#modules);
    return this.#told({ granted: true, promised: ballot, accepted: entry?.accepted });
  }

  #told(said: Omit<DocumentVote, "claims" | "directory" | "version">): DocumentVote {
    const { documents, store } = this.#modules;
    const { claims, state } = store.directory;
    return { directory: state.directoryId, claims, version: documents.current.version, ...said };
  }
}

/** Whoever coordinates by the document before may have to stop, because this one may be decided. */
function tellAccepted({ accepted, version }: Entry, { membership }: BallotsModules): void {
  const voters =
    fieldsOf(fieldsOf(accepted?.document)?.get("voters")) ?? new Map<string, unknown>();
  membership.actingRight.onAccepted(version, new Set(voters.keys()));
}

function parseEntry(json: unknown): Entry | undefined {
  const fields = fieldsOf(json);
  const [version, promised] = [fields?.get("version"), parseBallot(fields?.get("promised"))];
  if (!Number.isSafeInteger(version) || promised === undefined) return undefined;
  const accepted = parseAccepted(fields?.get("accepted"));
  return { version: Number(version), promised, ...(accepted && { accepted }) };
}
