import "./siblings.css";
import { useMemo } from "preact/hooks";
import type { Conflict, Sibling } from "../../../../client/responses/reading.ts";
import { Notice } from "../../../parts/notice.tsx";
import { listChanged } from "../browse/list-changed.ts";
import type { AboutValue } from "../value/about-value.ts";
import { DeleteKey } from "../write/delete-key.tsx";
import { hasPassed, ttlSecondsOf } from "../write/expiry/expiry.ts";
import { useWrite } from "../write/use-write.ts";
import type { Content } from "../write/write.ts";
import { WriteProblem } from "../write/write-problem.tsx";
import { canWrite } from "../../node/user.ts";
import { compared } from "./merge.ts";
import { MergeValues } from "./merge-values.tsx";
import { useNow } from "../use-now.ts";
import { Content } from "../value/content/content.tsx";
import { ValueFacts } from "../value/value-facts.tsx";
import { spanText } from "../value/format.ts";
import type { compared } from "./merge.ts";
import { seenOf, shownText } from "./seen-texts.ts";

/** Longer values are truncated. */
const LINES_MAX = 400;

/** Shows the siblings of a key, and lets the user keep one or merge them. */
export function Siblings(props: AboutValue & { readonly conflict: Conflict }) {
  const { bucket, keyName, conflict, action, onAction, onChanged } = props;
  const writing = useWrite(onChanged);
  const { siblings } = conflict;
  const found = useMemo(() => siblings.map(seenOf), [siblings]);
  const lines = useMemo(() => compared(found.map(shownText)), [found]);
  const canMerge = found.every((one) => one?.text !== undefined);
  const write = (content: Content | undefined): void => {
    const { name, mode } = bucket;
    void writing.write({ bucket: name, key: keyName, mode, seen: conflict, content });
  };
  return (
    <>
      <Notice tone="warn">
        <p>
          <strong>This key has {siblings.length} siblings.</strong> Clients wrote them concurrently,
          without seeing each other’s writes.
          {canWrite(bucket.name) &&
            " Keep one or merge them. Either action replaces only the siblings shown here."}
        </p>
      </Notice>
      <WriteProblem writing={writing} />
      {action !== "merge" ? (
        <>
          {canWrite(bucket.name) && (
            <div class="row">
              {canMerge && (
                <button type="button" class="primary" onClick={() => onAction("merge")}>
                  Merge
                </button>
              )}
              <button type="button" class="danger end" onClick={() => onAction("delete")}>
                Delete
              </button>
            </div>
          )}
          {action === "delete" && (
            <DeleteKey
              bucket={bucket}
              keyName={keyName}
              seen={conflict}
              onDone={() => {
                listChanged();
                onChanged();
              }}
              onClose={() => onAction(undefined)}
            />
          )}
        </>
      ) : (
        <MergeValues
          bucket={bucket}
          keyName={keyName}
          conflict={conflict}
          onDone={onChanged}
          onCancel={() => onAction(undefined)}
        />
      )}
      <div class="siblings">
        {siblings.map((sibling, index) => (
          <SiblingCard
            key={sibling.version}
            sibling={sibling}
            bucketTtlSeconds={bucket.ttlSeconds}
            isNewest={index === 0}
            lines={found[index]?.text === undefined ? undefined : lines[index]}
            isBusy={writing.isBusy}
            onKeep={
              action === "merge" || !canWrite(bucket.name)
                ? undefined
                : () => write(contentOf(sibling))
            }
          />
        ))}
      </div>
    </>
  );
}

function contentOf({
  value,
  contentType,
  contentEncoding,
  expiresAt,
}: Sibling): Content | undefined {
  if (value === null) return undefined;
  const ttlSeconds =
    expiresAt === undefined ? undefined : ttlSecondsOf({ kind: "keep", at: expiresAt }, Date.now());
  return { value, contentType, contentEncoding, ttlSeconds };
}

interface SiblingCardProps {
  readonly sibling: Sibling;
  readonly bucketTtlSeconds: number | null;
  readonly isNewest: boolean;
  /** undefined if the value is not text. */
  readonly lines: ReturnType<typeof compared>[number] | undefined;
  readonly isBusy: boolean;
  /** undefined: the card is only for reference. */
  readonly onKeep: (() => void) | undefined;
}

/** One sibling. Lines that are not in every sibling are highlighted. */
function SiblingCard(props: SiblingCardProps) {
  const { sibling, bucketTtlSeconds, isNewest, lines, isBusy, onKeep } = props;
  const { value, expiresAt } = sibling;
  // Keeping an expired sibling would replace the live ones with a value that vanishes.
  const hasExpired = hasPassed(expiresAt, useNow(expiresAt));
  const getsTtl = value !== null && expiresAt === undefined && bucketTtlSeconds !== null;
  const hidden = lines?.slice(LINES_MAX) ?? [];
  const differing = hidden.filter(({ isShared }) => !isShared).length;
  return (
    <article>
      <ValueFacts found={sibling} />
      {value === null && <p class="soft">Tombstone: a delete or an expired value.</p>}
      {value !== null && lines === undefined && <Content {...sibling} value={value} />}
      {lines !== undefined && (
        <pre>
          {lines
            .slice(0, LINES_MAX)
            .map(({ line, isShared }, index) =>
              isShared ? `${line}\n` : <mark key={index}>{`${line}\n`}</mark>,
            )}
        </pre>
      )}
      {hidden.length > 0 && (
        <p class={`small ${differing > 0 ? "warning" : "soft"}`}>
          Lines not shown: {hidden.length}. Of these, not in every sibling: {differing}.
        </p>
      )}
      {onKeep !== undefined && getsTtl && (
        <p class="small warning">
          If you keep it, it gets the bucket’s TTL and expires in{" "}
          {spanText(bucketTtlSeconds * 1_000)}.
        </p>
      )}
      {onKeep !== undefined && (
        <button type="button" disabled={isBusy || hasExpired} onClick={onKeep}>
          {value === null ? "Keep the delete" : "Keep this value"}
          {isNewest && " (newest)"}
        </button>
      )}
    </article>
  );
}
