import { useState } from "preact/hooks";
import type { Conflict } from "../../../../client/responses/reading.ts";
import { Notice } from "../../../parts/notice.tsx";
import type { KeyChangeProps } from "../write/key-update.ts";
import { EditText } from "../write/edit-text.tsx";
import { merged } from "./merge.ts";
import type { DroppedValue } from "./merge-json.ts";
import { seenOf } from "./seen-texts.ts";

const DROPPED_SHOWN_MAX = 500;

interface MergeValuesProps extends KeyChangeProps {
  readonly conflict: Conflict;
  readonly onCancel: () => void;
}

/** Writes one text in place of several. */
export function MergeValues({ conflict, ...about }: MergeValuesProps) {
  const { siblings } = conflict;
  const [proposal] = useState(() => merged(siblings.map((it) => seenOf(it)?.text ?? "")));
  const types = [...new Set(siblings.map(({ contentType }) => contentType))];
  const warnings = [...proposal.warnings];
  if (types.length > 1) {
    warnings.push(`The siblings have different content types: ${types.join(", ")}.`);
  }
  if (new Set(siblings.map(({ expiresAt }) => expiresAt)).size > 1) {
    warnings.push("The siblings expire at different times. Check the expiry below.");
  }
  return (
    <>
      {proposal.dropped.length > 0 && <DroppedValues dropped={proposal.dropped} />}
      {warnings.length > 0 && (
        <Notice tone="warn">
          {warnings.map((warning) => (
            <p key={warning}>{warning}</p>
          ))}
        </Notice>
      )}
      <EditText
        {...about}
        seen={conflict}
        text={proposal}
        label={`Proposed merge of the ${siblings.length} siblings. Edit it as needed.`}
        action="Save merged value"
      />
    </>
  );
}

function DroppedValues({ dropped }: { readonly dropped: readonly DroppedValue[] }) {
  const { length } = dropped;
  return (
    <Notice tone="warn">
      <p>
        <strong>
          The proposal drops {length} older {length === 1 ? "value" : "values"}.
        </strong>{" "}
        Where siblings conflict, the newest wins. Copy anything you need into the text below.
      </p>
      <div class="dropped" role="group" aria-label="Dropped values" tabIndex={0}>
        <table>
          <thead>
            <tr>
              <th>Field</th>
              <th>Kept</th>
              <th>Dropped</th>
            </tr>
          </thead>
          <tbody class="mono">
            {dropped.slice(0, DROPPED_SHOWN_MAX).map((value, index) => (
              <tr key={index}>
                <td>{value.path === "" ? "(whole value)" : value.path}</td>
                <td>{value.kept}</td>
                <td>{value.dropped}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {length > DROPPED_SHOWN_MAX && (
        <p>Only the first {DROPPED_SHOWN_MAX} are listed. Merge these siblings with a client.</p>
      )}
    </Notice>
  );
}
