import { useState } from "preact/hooks";
import type { Bucket, BucketSettings } from "../../../../client/calls/bucket-calls.ts";
import {
  hasProperty,
  PROPERTIES,
  type PropertyName,
} from "../../../../core/buckets/bucket-properties.ts";
import { Dialog } from "../../../parts/dialog.tsx";
import { leaveFor, linkTo } from "../../navigation/place.ts";
import { useUnsaved } from "../../navigation/unsaved.ts";
import { GuaranteeWarning } from "../guarantees/guarantee-warning.tsx";
import { lostGuarantees } from "../../../../health/plans/lost-guarantees.ts";
import { newest } from "../known.ts";
import { drafted } from "../plan/drafted.ts";
import { changeBucket, createBucket } from "./bucket-requests.ts";
import { guaranteesOf } from "./guarantees.ts";
import { propertiesFrom, NAMES, outcomeOf, type Typed } from "./typed.ts";

/** The properties that are shown outside of "Advanced properties". */
const FIRST: readonly PropertyName[] = ["mode", "n", "r", "w", "ttlSeconds", "changes"];

/** The form that creates or edits a bucket. It shows the resulting guarantees while the user types. */
export function BucketForm({
  bucket,
  onClose,
}: {
  /** The bucket to edit; undefined creates a new one. */
  readonly bucket?: Bucket;
  readonly onClose: () => void;
}) {
  const [name, setName] = useState(bucket?.name ?? "");
  const [typed, setTyped] = useState<Typed>({ mode: bucket?.mode ?? "lww" });
  const members = newest.value?.members.length ?? 1;
  const pendingN = newest.value?.buckets.find((each) => each.name === bucket?.name)?.next?.n;
  const parsed = propertiesFrom(typed, bucket, pendingN);
  const isValid = typeof parsed !== "string";
  const properties = isValid ? parsed : {};
  const outcome = isValid ? outcomeOf(properties, members, bucket) : parsed;
  const { mode = "lww" } = typed;
  const defaults =
    typeof outcome === "string" ? outcomeOf({ mode } as BucketSettings, members, bucket) : outcome;
  useUnsaved(name !== (bucket?.name ?? "") || Object.keys(typed).length > 1);
  const losses =
    bucket === undefined || typeof outcome === "string"
      ? { lost: [], isAvailabilityOnly: false }
      : lostGuarantees(bucket, outcome, members);
  const { lost } = losses;
  const fields = NAMES.filter((each) => hasProperty(mode, each));
  const shown =
    typeof defaults === "string" ? undefined : { ...defaults, n: pendingN ?? defaults.n };
  const field = (each: PropertyName) => (
    <Property
      key={each}
      name={each}
      isFixed={each === "mode" && bucket !== undefined}
      value={typed[each]}
      defaults={shown === undefined ? "" : String(shown[each] ?? "none")}
      onInput={(text) => setTyped({ ...typed, [each]: text })}
    />
  );
  return (
    <Dialog
      title={bucket === undefined ? "Create bucket" : `Edit bucket '${bucket.name}'`}
      action={bucket === undefined ? "Create" : "Save"}
      isDangerous={lost.length > 0}
      isReady={isValid}
      onAct={() => (bucket === undefined ? createBucket : changeBucket)(name.trim(), properties)}
      onClose={onClose}
    >
      <div class={`stack bucket-form ${lost.length > 0 ? "with-warning" : ""}`}>
        {bucket === undefined && (
          <label>
            <span>Name</span>
            <input
              required
              autocomplete="off"
              spellcheck={false}
              placeholder="for example: sessions"
              value={name}
              onInput={({ currentTarget }) => setName(currentTarget.value)}
            />
          </label>
        )}
        {bucket !== undefined && pendingN !== undefined && (
          <PendingChange from={bucket.n} to={pendingN} isCancelled={properties.n === bucket.n} />
        )}
        {fields.filter((each) => FIRST.includes(each)).map(field)}
        <details>
          <summary>Advanced properties</summary>
          <div class="stack">{fields.filter((each) => !FIRST.includes(each)).map(field)}</div>
        </details>
        {bucket !== undefined && properties.n !== undefined && properties.n !== bucket.n && (
          <RebalanceNote bucket={bucket.name} properties={properties} />
        )}
      </div>
      <GuaranteeWarning name={name} {...losses} />
      <Outcome outcome={outcome} />
    </Dialog>
  );
}

interface PendingChangeProps {
  readonly from: number;
  readonly to: number;
  readonly isCancelled: boolean;
}

function PendingChange({ from, to, isCancelled }: PendingChangeProps) {
  return (
    <p class="small" role="status">
      A rebalance is changing n from {from} to {to}.{" "}
      {isCancelled ? "Saving cancels that change." : `To cancel that change, set n to ${from}.`}
    </p>
  );
}

function RebalanceNote({
  bucket,
  properties,
}: {
  readonly bucket: string;
  readonly properties: BucketSettings;
}) {
  return (
    <p class="small soft">
      Changing n starts a rebalance. The new n takes effect when the rebalance completes; until then
      you can cancel it.{" "}
      <button type="button" class="plain" onClick={() => planCopies(bucket, properties)}>
        Preview rebalance
      </button>
    </p>
  );
}

/** What the bucket will guarantee, or why the form is invalid. */
function Outcome({ outcome }: { readonly outcome: ReturnType<typeof outcomeOf> }) {
  const isInvalid = typeof outcome === "string";
  return (
    <p class={`outcome ${isInvalid ? "invalid" : ""}`} aria-live="polite">
      {isInvalid
        ? `${outcome}.`
        : guaranteesOf({ ...outcome, ttlSeconds: outcome.ttlSeconds ?? null }).main.join(" ")}
    </p>
  );
}

/** Leaves the form and opens the rebalance editor with the same change of n. */
function planCopies(bucket: string, { n, ...others }: BucketSettings): void {
  const names = Object.keys(others).join(", ");
  if (names !== "" && !confirm(`A rebalance changes only n. Discard your changes to ${names}?`))
    return;
  drafted.value = [...(drafted.value ?? []), { kind: "copies", bucket, n: `${n}` }];
  leaveFor(linkTo("cluster"));
}

interface PropertyProps {
  readonly name: PropertyName;
  /** The typed text; undefined if the user has not edited the field. */
  readonly value: string | undefined;
  /** The default value, which may depend on other properties. */
  readonly defaults: string;
  readonly isFixed: boolean;
  readonly onInput: (text: string) => void;
}

function Property({ isFixed, name, onInput, defaults, value }: PropertyProps) {
  const { choices, doc, json } = PROPERTIES[name];
  return (
    <label class="property">
      <code>{name}</code>
      {choices === undefined ? (
        <input
          inputMode={json === "number" ? "numeric" : "text"}
          value={value ?? defaults}
          placeholder={defaults}
          onInput={({ currentTarget }) => onInput(currentTarget.value)}
        />
      ) : (
        <select
          value={value ?? defaults}
          disabled={isFixed}
          onChange={({ currentTarget }) => onInput(currentTarget.value)}
        >
          {choices.map((choice) => (
            <option key={choice}>{choice}</option>
          ))}
        </select>
      )}
      <small class="soft">{isFixed ? "cannot be changed after creation" : doc}</small>
    </label>
  );
}
