import type {
  ExplainedVersion,
  KeyExplanation,
} from "../../../../client/responses/key-explanation.ts";
import type { VersionLabels } from "../../../../health/key/version-labels.ts";
import { useNow } from "../use-now.ts";
import { sizeText, whenText } from "../value/format.ts";
import { Chips } from "./chips.tsx";

interface VersionsProps {
  readonly explained: KeyExplanation;
  readonly labels: VersionLabels;
}

/** The legend of the version letters, newest first. */
export function Versions({ explained: { newest, node, partition }, labels }: VersionsProps) {
  const now = useNow();
  return (
    <>
      <ul class="versions">
        {labels.versions.map((version) => (
          <li key={version.dot}>
            <Chips dots={[version.dot]} labels={labels} none="" />
            <div>
              <p>
                <strong>{newest.includes(version.dot) ? "Newest" : "Older"}</strong>{" "}
                {whatText(version)}, written{" "}
                <time dateTime={version.time} title={version.time}>
                  {whenText(version.time, now)}
                </time>
                {version.expiresAt !== null && !version.tombstone && (
                  <>, {expiryText(version.expiresAt, now)}</>
                )}
              </p>
              <p class="soft small">
                version <code>{version.dot}</code>, write ID <code>{version.writeId}</code>
              </p>
            </div>
          </li>
        ))}
      </ul>
      <p class="soft small">
        Reported by {node}. The key is in partition {partition}.
      </p>
    </>
  );
}

function whatText({ tombstone, valueBytes, contentType, expiresAt }: ExplainedVersion): string {
  if (tombstone) return expiresAt === null ? "tombstone" : "expired value";
  const type = contentType === null ? "" : `, ${contentType}`;
  return `value of ${sizeText(valueBytes ?? 0)}${type}`;
}

function expiryText(expiresAt: string, now: number): string {
  const isOver = Date.parse(expiresAt) <= now;
  return `${isOver ? "expired" : "expires"} ${whenText(expiresAt, now)}`;
}
