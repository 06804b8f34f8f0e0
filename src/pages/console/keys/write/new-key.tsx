import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import type { ReadResult } from "../../../../client/responses/reading.ts";
import { Card } from "../../../parts/card.tsx";
import { ErrorNotice, Notice } from "../../../parts/notice.tsx";
import { leaveFor } from "../../navigation/place.ts";
import { listChanged } from "../list-changed.ts";
import { byteText, textOf, type ByteText } from "../names/byte-text.ts";
import { linkToFolder, linkToKey } from "../names/place.ts";
import { readKey } from "../value/read-key.ts";
import { useFocus } from "./use-focus.ts";
import { useWrite } from "./use-write.ts";
import { ValueForm } from "./value-form.tsx";
import { useValueSource } from "./value-source.tsx";
import type { Content } from "./write.ts";

const KEY_BYTES_MAX = 1_024;

export function NewKey({ bucket, folder }: { bucket: Bucket; folder: ByteText }) {
  const { name, mode } = bucket;
  const [typed, setTyped] = useState(textOf(folder) ?? "");
  const [taken, setTaken] = useState<ByteText>();
  const [error, setError] = useState<unknown>();
  const { draft, isChanged, fields } = useValueSource(bucket.valueBytesMax);
  const first = useFocus<HTMLInputElement>();
  const key = byteText(typed);
  const isLong = key.length > KEY_BYTES_MAX;
  const writing = useWrite(() => {
    listChanged();
    leaveFor(linkToKey(name, key));
  });
  const save = async (content: Content, now?: ReadResult): Promise<void> => {
    setError(undefined);
    setTaken(undefined);
    try {
      const seen = now ?? (await readKey({ bucket: name, key }));
      if (now === undefined && seen.kind !== "absent") setTaken(key);
      else await writing.write({ bucket: name, key, mode, seen, content });
    } catch (raised) {
      setError(raised);
    }
  };
  return (
    <Card title={`New key in ${name}`}>
      <ValueForm
        bucket={bucket}
        seen={undefined}
        draft={draft}
        writing={writing}
        action="Save"
        isReady={!isLong}
        isChanged={isChanged || typed !== (textOf(folder) ?? "")}
        onSave={(content, now) => void save(content, now)}
        onCancel={() => leaveFor(linkToFolder(name, folder))}
      >
        <label>
          <span>Key</span>
          <input
            ref={first}
            class="mono"
            required
            readOnly={writing.isBusy}
            spellcheck={false}
            value={typed}
            onInput={({ currentTarget }) => {
              setTyped(currentTarget.value);
              // A conflict on the previous key says nothing about this one.
              writing.reset();
            }}
          />
        </label>
        {isLong && (
          <p class="warning" role="alert">
            A key can be at most {KEY_BYTES_MAX} bytes; this one is {key.length}.
          </p>
        )}
        {fields}
        {error !== undefined && <ErrorNotice error={error} />}
        {taken !== undefined && (
          <Notice tone="warn">
            This key already exists. <a href={linkToKey(name, taken)}>Open key</a>
          </Notice>
        )}
      </ValueForm>
    </Card>
  );
}
