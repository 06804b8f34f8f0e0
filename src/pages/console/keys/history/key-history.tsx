import "./history.css";
import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import type { ValueVersion } from "../../../../client/calls/history-calls.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";
import { Badge } from "../../../parts/badge.tsx";
import { Empty } from "../../../parts/notice.tsx";
import { nodeNowMs } from "../../node/clock.ts";
import { refresh } from "../../node/queries.ts";
import { canWrite } from "../../node/user.ts";
import type { ByteText } from "../names/byte-text.ts";
import { Outdated, Pending } from "../pending.tsx";
import { useReading } from "../value/use-reading.ts";
import { hasPassed } from "../write/expiry/expiry.ts";
import { DifferenceView } from "./difference-view.tsx";
import { RestoreVersion, type Restoring } from "./restore-version.tsx";
import { useVersions } from "./use-versions.ts";

const ENDS = ["from", "to"] as const;
type End = (typeof ENDS)[number];

/** The History tab: the key's versions, the difference between two, and a way to restore one. */
export function KeyHistory({ bucket, keyName }: { bucket: Bucket; keyName: ByteText }) {
  const address = { bucket: bucket.name, key: keyName };
  const { value: seen } = useReading(address);
  const query = useVersions(address, seen?.kind === "absent" ? undefined : seen?.etag);
  const [chosen, setChosen] = useState<Partial<Record<End, ValueVersion>>>({});
  const [restoring, setRestoring] = useState<Restoring>();
  const { data, error } = query;
  if (data === undefined) return <Pending error={error} onRetry={query.refetch} />;
  const versions = data.pages.flatMap((page) => page.versions);
  const ends = { from: versions[1], to: versions[0], ...chosen };
  const isHeld = seen?.kind === "value" && seen.lease === true;
  const mayRestore = seen !== undefined && !isHeld && canWrite(bucket.name);
  const earliest = new Date(data.pages[0]?.earliest ?? 0).toLocaleString();
  return (
    <div class="stack history">
      {error !== null && <Outdated error={error} />}
      {versions.length === 0 ? (
        <Empty>This key has no versions.</Empty>
      ) : (
        <>
          <DifferenceView from={valueOf(ends.from)} to={valueOf(ends.to)} />
          <div class="versions" role="group" aria-label="Versions" tabIndex={0}>
            <table>
              <thead>
                <tr>
                  {["From", "To", "Written", "User", "Size"].map((title) => (
                    <th key={title}>{title}</th>
                  ))}
                  <th>
                    <span class="unseen">State</span>
                  </th>
                </tr>
              </thead>
              <tbody>
                {versions.map((version) => (
                  <Row
                    key={version.etag}
                    version={version}
                    ends={ends}
                    onChoose={(end) => setChosen({ ...chosen, [end]: version })}
                    onRestore={
                      mayRestore ? (past) => setRestoring({ version: past, seen }) : undefined
                    }
                  />
                ))}
              </tbody>
            </table>
          </div>
        </>
      )}
      <div class="row">
        {query.hasNextPage && (
          <button
            type="button"
            disabled={query.isFetching}
            onClick={() => void query.fetchNextPage()}
          >
            Older versions
          </button>
        )}
        <span class="small soft">The history reaches back to {earliest}.</span>
      </div>
      {restoring !== undefined && (
        <RestoreVersion
          bucket={bucket}
          keyName={keyName}
          {...restoring}
          onDone={() => {
            setChosen({});
            void refresh();
          }}
          onClose={() => setRestoring(undefined)}
        />
      )}
    </div>
  );
}

interface RowProps {
  readonly version: ValueVersion;
  readonly ends: Readonly<Record<End, ValueVersion | undefined>>;
  readonly onChoose: (end: End) => void;
  readonly onRestore: ((version: Restoring["version"]) => void) | undefined;
}

function Row({ version, ends, onChoose, onRestore }: RowProps) {
  const { etag, lastModified, size, user } = version;
  const time = new Date(lastModified).toLocaleString();
  const state = stateOf(version);
  return (
    <tr>
      {ENDS.map((end) => (
        <td key={end}>
          <input
            type="radio"
            name={end}
            aria-label={`Compare ${end} the version of ${time}`}
            checked={ends[end]?.etag === etag}
            onChange={() => onChoose(end)}
          />
        </td>
      ))}
      <td>
        <time dateTime={lastModified} title={lastModified}>
          {time}
        </time>
      </td>
      <td>{user ?? "–"}</td>
      <td>{size === undefined ? "–" : sizeText(size)}</td>
      <td>
        {state !== undefined && (
          <Badge tone={state === "current" ? "good" : "quiet"}>{state}</Badge>
        )}
        {state === undefined && version.kind === "value" && onRestore !== undefined && (
          <button type="button" onClick={() => onRestore(version)}>
            Restore
          </button>
        )}
      </td>
    </tr>
  );
}

/** @returns undefined for a version that can be restored */
function stateOf(version: ValueVersion): string | undefined {
  const { deleted, expiresAt, isCurrent, isValueDropped, lease } = version;
  if (isValueDropped) return "value lost";
  if (deleted) return "deleted";
  if (lease) return "lock";
  if (hasPassed(expiresAt, nodeNowMs())) return "expired";
  return isCurrent ? "current" : undefined;
}

function valueOf(version: ValueVersion | undefined): Restoring["version"] | undefined {
  return version?.kind === "value" ? version : undefined;
}
