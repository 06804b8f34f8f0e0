import { useEffect, useRef } from "preact/hooks";
import { newest } from "../known.ts";
import type { Step } from "./steps.ts";
import { byName } from "../format.ts";

interface StepProps<S extends Step = Step> {
  readonly step: S;
  readonly onChange: (step: Step) => void;
}

const TITLES: Readonly<Record<Step["kind"], string>> = {
  join: "Add node",
  leave: "Remove member",
  place: "Change zone or weight",
  copies: "Change replica count",
};

export function StepFields({
  onChange,
  onRemove,
  step,
}: StepProps & { readonly onRemove: () => void }) {
  const element = useRef<HTMLFieldSetElement>(null);
  useEffect(() => element.current?.querySelector<HTMLElement>("input, select")?.focus(), []);
  return (
    <fieldset class="step" ref={element}>
      <legend>{TITLES[step.kind]}</legend>
      {step.kind === "join" && <Join step={step} onChange={onChange} />}
      {step.kind === "leave" && <Leave step={step} onChange={onChange} />}
      {step.kind === "place" && <Place step={step} onChange={onChange} />}
      {step.kind === "copies" && <Copies step={step} onChange={onChange} />}
      <button type="button" class="plain remove" onClick={onRemove}>
        Discard step
      </button>
    </fieldset>
  );
}

type Of<K extends Step["kind"]> = Extract<Step, { readonly kind: K }>;

function Join({ onChange, step }: StepProps<Of<"join">>) {
  return (
    <>
      <div class="fields">
        <Field
          label="Node ID"
          value={step.id}
          onInput={(id) => onChange({ ...step, id })}
          hint="n4"
        />
        <Field
          label="Peer address"
          value={step.address}
          onInput={(address) => onChange({ ...step, address })}
          hint="10.0.0.4:7180"
          class="wide"
        />
        <Zone value={step.zone} onInput={(zone) => onChange({ ...step, zone })} />
        <Weight value={step.weight} onInput={(weight) => onChange({ ...step, weight })} />
      </div>
      <p class="small soft">
        Start the node first, with a --peers list that includes all members and the node itself.
      </p>
    </>
  );
}

function Leave({ onChange, step }: StepProps<Of<"leave">>) {
  const isUnreachable = newest.value?.members.some(
    ({ id, state }) => id === step.id && state === "unreachable",
  );
  return (
    <>
      <div class="fields">
        <Member value={step.id} onChange={(id) => onChange({ ...step, id })} />
      </div>
      <label class="consent">
        <input
          type="checkbox"
          checked={step.isDead}
          onChange={({ currentTarget }) => onChange({ ...step, isDead: currentTarget.checked })}
        />
        The node is permanently dead: remove it without waiting for it
      </label>
      {isUnreachable === true && !step.isDead && (
        <p class="small soft">
          {step.id} is unreachable. Unless you mark it as dead, it may have to come back online
          before it can leave.
        </p>
      )}
    </>
  );
}

function Place({ onChange, step }: StepProps<Of<"place">>) {
  const choose = (id: string): void => {
    const member = newest.value?.members.find((one) => one.id === id);
    onChange({ ...step, id, zone: member?.zone ?? "", weight: `${member?.weight ?? 1}` });
  };
  return (
    <div class="fields">
      <Member value={step.id} onChange={choose} />
      <Zone value={step.zone} onInput={(zone) => onChange({ ...step, zone })} />
      <Weight value={step.weight} onInput={(weight) => onChange({ ...step, weight })} />
    </div>
  );
}

function Copies({ onChange, step }: StepProps<Of<"copies">>) {
  const buckets = newest.value?.buckets ?? [];
  const now = buckets.find(({ name }) => name === step.bucket)?.n;
  return (
    <div class="fields">
      <label>
        <span>Bucket</span>
        <select
          value={step.bucket}
          onChange={({ currentTarget }) => onChange({ ...step, bucket: currentTarget.value })}
        >
          <option value="">Choose…</option>
          {buckets.map(({ name }) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      <label>
        <span>Replicas per key{now === undefined ? "" : ` (currently ${now})`}</span>
        <input
          type="number"
          min={1}
          value={step.n}
          onInput={({ currentTarget }) => onChange({ ...step, n: currentTarget.value })}
        />
      </label>
    </div>
  );
}

function Member({
  onChange,
  value,
}: {
  readonly value: string;
  readonly onChange: (id: string) => void;
}) {
  const ids = (newest.value?.members ?? []).map(({ id }) => id).toSorted(byName);
  return (
    <label class="wide">
      <span>Member</span>
      <select value={value} onChange={({ currentTarget }) => onChange(currentTarget.value)}>
        <option value="">Choose…</option>
        {ids.map((id) => (
          <option key={id}>{id}</option>
        ))}
      </select>
    </label>
  );
}

interface TextProps {
  readonly value: string;
  readonly onInput: (text: string) => void;
}

function Zone(props: TextProps) {
  return <Field label="Zone" hint="none" {...props} />;
}

function Weight(props: TextProps) {
  return <Field label="Weight" hint="1" {...props} />;
}

function Field({
  class: name,
  hint,
  label,
  onInput,
  value,
}: TextProps & { readonly label: string; readonly hint: string; readonly class?: string }) {
  return (
    <label class={name}>
      <span>{label}</span>
      <input
        value={value}
        placeholder={hint}
        spellcheck={false}
        autocapitalize="off"
        onInput={({ currentTarget }) => onInput(currentTarget.value)}
      />
    </label>
  );
}
