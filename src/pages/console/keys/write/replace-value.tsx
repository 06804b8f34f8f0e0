import type { ReadResult } from "../../../../client/responses/reading.ts";
import type { KeyChangeProps } from "./key-update.ts";
import { useWrite } from "./use-write.ts";
import { ValueForm } from "./value-form.tsx";
import { useValueSource } from "./value-source.tsx";

interface ReplaceValueProps extends KeyChangeProps {
  readonly seen: ReadResult;
  readonly onCancel: () => void;
}

export function ReplaceValue({ bucket, keyName, seen, onDone, onCancel }: ReplaceValueProps) {
  const { draft, isChanged, fields } = useValueSource(
    bucket.valueBytesMax,
    seen.kind === "value" ? seen : undefined,
  );
  const writing = useWrite(onDone);
  const { name, mode } = bucket;
  return (
    <ValueForm
      bucket={bucket}
      seen={seen}
      draft={draft}
      writing={writing}
      action={seen.kind === "absent" ? "Save" : "Replace value"}
      isChanged={isChanged}
      onSave={(content, overwritten) =>
        writing.send({ bucket: name, key: keyName, mode, seen, overwritten, content })
      }
      onCancel={onCancel}
    >
      {fields}
    </ValueForm>
  );
}
