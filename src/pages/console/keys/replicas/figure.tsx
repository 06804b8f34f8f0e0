import "./figure.css";
import type {
  ExplainedReplica,
  KeyExplanation,
} from "../../../../client/responses/key-explanation.ts";
import { reasonText } from "../../../../core/response.ts";
import type { VersionLabels } from "../../../../health/key/version-labels.ts";
import { MANY, readLines } from "./brackets.ts";
import { Chips, colourOf } from "./chips.tsx";
import { ReadLane } from "./read-lane.tsx";

interface FigureProps {
  readonly explained: KeyExplanation;
  readonly labels: VersionLabels;
}

/**
 *     R=3   ┌──────┬──────┐    A
 *     R=1   ┬      ┬      ┬    A, or B from n3
 *          [A]    [A]    [B]
 *          n1     n2     n3
 */
export function Figure({ explained, labels }: FigureProps) {
  const { replicas, preferenceList } = explained;
  return (
    <figure
      class={`replicas ${replicas.length < MANY ? "" : "many"}`}
      style={{ "--replicas": replicas.length }}
      tabIndex={replicas.length < MANY ? undefined : 0}
    >
      <figcaption class="soft small">Result of a read, by read quorum (R)</figcaption>
      {readLines(explained).map((line) => (
        <ReadLane key={line.r} line={line} explained={explained} labels={labels} />
      ))}
      <div class="holds">
        <span class="asks soft small">Stored versions</span>
        <ul class="tiles">
          {replicas.map((replica) => (
            <Tile
              key={replica.node}
              replica={replica}
              zone={preferenceList.find(({ node }) => node === replica.node)?.zone ?? null}
              labels={labels}
            />
          ))}
        </ul>
      </div>
    </figure>
  );
}

interface TileProps {
  readonly replica: ExplainedReplica;
  readonly zone: string | null;
  readonly labels: VersionLabels;
}

function Tile({ replica, zone, labels }: TileProps) {
  const { node, answer, record } = replica;
  const dots = record?.versions.map(({ dot }) => dot) ?? [];
  return (
    <li class={`tile ${colourOf(dots[0], labels)}`}>
      <Chips dots={dots} labels={labels} none={answer === "ok" ? "–" : "?"} />
      <strong>{node}</strong>
      {zone !== null && <span class="soft small">zone {zone}</span>}
      <span class="small state">{stateText(replica)}</span>
    </li>
  );
}

const RELATIONS: ReadonlyMap<string, string> = new Map([
  ["equal", "up to date"],
  ["behind", "stale"],
  ["concurrent", "missing a version"],
  ["absent", "no record"],
]);

function stateText({ answer, reason, relation, inSync, record }: ExplainedReplica): string {
  if (answer !== "ok") return reasonText(reason ?? "no response");
  if (record === null && inSync) return "no record";
  if (relation === "equal" && !inSync) return "missed a rewrite of this version";
  return RELATIONS.get(relation ?? "") ?? "differs";
}
