import { useState } from "preact/hooks";
import type { Bucket } from "../../../../client/calls/bucket-calls.ts";
import { Card } from "../../../parts/card.tsx";
import { leaveFor } from "../../navigation/place.ts";
import { byteText, textOf, type ByteText } from "../names/byte-text.ts";
import { useFocus } from "./use-focus.ts";
import { useWrite } from "./use-write.ts";
import { ValueForm } from "./value-form.tsx";
import { useValueSource } from "./value-source.tsx";
import { linkToPane } from "../names/here.ts";

const KEY_BYTES_MAX = 1_024;

export function NewKey({ bucket, folder }: { bucket: Bucket; folder: ByteText }) {
  const { name, mode } = bucket;
  const [typed, setTyped] = useState(textOf(folder) ?? "");
  const { draft, isChanged, fields } = useValueSource(bucket.valueBytesMax);
  const first = useFocus<HTMLInputElement>();
  const key = byteText(typed);
  const isLong = key.length > KEY_BYTES_MAX;
  const writing = useWrite(() => leaveFor(linkToPane(name, key)));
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
        onSave={(content, overwritten) =>
          writing.send({ bucket: name, key, mode, seen: undefined, overwritten, content })
        }
        onCancel={() => leaveFor(linkToPane(name, undefined))}
      >
        <label>
          <span>Key</span>
          <input
            ref={first}
            class="mono"
            required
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
      </ValueForm>
    </Card>
  );
}
