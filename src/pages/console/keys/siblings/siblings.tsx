import "./siblings.css";
import { useMemo } from "preact/hooks";
import type { Conflict, Sibling } from "../../../../client/responses/reading.ts";
import { InProgress } from "../../../parts/dismiss.tsx";
import { Notice } from "../../../parts/notice.tsx";
import type { AboutValue } from "../value/about-value.ts";
import { DeleteKey } from "../write/delete-key.tsx";
import { useWrite } from "../write/use-write.ts";
import type { Content } from "../write/write.ts";
import { WriteProblem } from "../write/write-problem.tsx";
import { canWrite } from "../../node/user.ts";
import { compared } from "./merge.ts";
import { MergeValues } from "./merge-values.tsx";
import { seenOf, shownText } from "./seen-texts.ts";
import { SiblingCard } from "./sibling-card.tsx";

/** Shows the siblings of a key, and lets the user keep one or merge them. */
export function Siblings(props: AboutValue & { readonly conflict: Conflict }) {
  const { bucket, keyName, conflict, action, onAction, onChanged } = props;
  const writing = useWrite(onChanged);
  const { siblings } = conflict;
  const found = useMemo(() => siblings.map(seenOf), [siblings]);
  const lines = useMemo(() => compared(found.map(shownText)), [found]);
  const canMerge = found.every((one) => one?.text !== undefined);
  const write = (content: Content | undefined): void => {
    const address = { bucket: bucket.name, key: keyName, mode: bucket.mode };
    writing.send({ ...address, seen: conflict, overwritten: conflict, content });
  };
  return (
    <>
      <Notice tone="warn">
        <p>
          <strong>This key has {siblings.length} siblings.</strong> Clients wrote them concurrently,
          without seeing each other’s writes.
          {canWrite(bucket.name, keyName) &&
            " Keep one or merge them. Either action replaces only the siblings shown here."}
        </p>
      </Notice>
      <WriteProblem writing={writing} onRetry={() => write(writing.input?.content)} />
      {action !== "merge" ? (
        <>
          {canWrite(bucket.name, keyName) && (
            <fieldset class="row plain" disabled={writing.isPending}>
              {canMerge && (
                <button type="button" class="primary" onClick={() => onAction("merge")}>
                  Merge
                </button>
              )}
              {writing.isPending && <InProgress />}
              <button type="button" class="danger end" onClick={() => onAction("delete")}>
                Delete
              </button>
            </fieldset>
          )}
          {action === "delete" && (
            <DeleteKey
              bucket={bucket}
              keyName={keyName}
              seen={conflict}
              onDone={onChanged}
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
            isNewest={index === 0}
            lines={found[index]?.text === undefined ? undefined : lines[index]}
            isBusy={writing.isPending}
            onKeep={
              action === "merge" || !canWrite(bucket.name, keyName)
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
  const lifetime = expiresAt === undefined ? { ttlSeconds: null } : { keptExpiry: expiresAt };
  return { value, contentType, contentEncoding, ...lifetime };
}
