import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { Choice } from "../choice.tsx";
import { sizeText } from "../../../../../core/config/byte-size.ts";
import { decompressed } from "./decompress.ts";
import { hexLines } from "./hex-lines.ts";
import { formattedJson, jsonParts, type JsonPart } from "./json-parts.ts";
import { seen, type Seen } from "./kind.ts";
import "./content.css";

/** Longer values are truncated until the user expands them. */
const TEXT_LENGTH = 32 * 1024;
const HEX_BYTES = 4 * 1024;

type Form = "Formatted" | "Text" | "Image" | "Bytes";

interface ContentProps {
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  readonly contentEncoding: string | undefined;
}

/** Displays a value as JSON, text, an image or a hex dump. The content is never executed. */
export function Content({ value, contentType, contentEncoding }: ContentProps) {
  const [plain, setPlain] = useState<Uint8Array | undefined>(contentEncoding ? undefined : value);
  const [note, setNote] = useState("");
  useEffect(() => {
    if (contentEncoding === undefined) {
      setPlain(value);
      return undefined;
    }
    let isOver = false;
    void decompressed(new Uint8Array(value), contentEncoding).then((found) => {
      if (isOver) return;
      setPlain(found?.value ?? value);
      setNote(noteOf(contentEncoding, found));
    });
    return () => {
      isOver = true;
    };
  }, [value, contentEncoding]);
  if (plain === undefined) return <p class="soft">Decompressing…</p>;
  return (
    <>
      {note !== "" && <p class="soft small">{note}</p>}
      <Plain value={plain} contentType={contentType} />
    </>
  );
}

function noteOf(encoding: string, found: Awaited<ReturnType<typeof decompressed>>): string {
  if (found === undefined) return `Content encoding: ${encoding}. Showing the stored bytes.`;
  const part = found.isTruncated ? "the start of the" : "the";
  return `Content encoding: ${encoding}. Showing ${part} decompressed value.`;
}

function Plain({ value, contentType }: Pick<ContentProps, "value" | "contentType">) {
  const found = useMemo(() => seen(value, contentType), [value, contentType]);
  const forms = formsOf(found);
  const [chosen, setChosen] = useState<Form>();
  const [isExpanded, setExpanded] = useState(false);
  const form = forms.find((one) => one === chosen) ?? forms[0] ?? "Bytes";
  if (found.kind === "empty") return <p class="nothing soft">The value is empty (0 bytes).</p>;
  return (
    <div class="content">
      <Choice label="View as" options={forms} chosen={form} onChoose={setChosen} />
      <Shown form={form} found={found} value={value} isExpanded={isExpanded} />
      {!isExpanded && isLong(form, found, value) && (
        <p class="cut">
          Preview truncated.{" "}
          <button type="button" onClick={() => setExpanded(true)}>
            Show all {sizeText(value.length)}
          </button>
        </p>
      )}
    </div>
  );
}

/** Whether the value is truncated in this form. */
function isLong(form: Form, { text = "" }: Seen, value: Uint8Array): boolean {
  switch (form) {
    case "Formatted":
      return text.length > TEXT_LENGTH || formattedJson(text).length > TEXT_LENGTH;
    case "Text":
      return text.length > TEXT_LENGTH;
    case "Image":
      return false;
    case "Bytes":
      return value.length > HEX_BYTES;
  }
}

function formsOf({ kind, text }: Seen): readonly Form[] {
  if (kind === "image") return text === undefined ? ["Image", "Bytes"] : ["Image", "Text", "Bytes"];
  if (kind === "binary") return ["Bytes"];
  return kind === "json" ? ["Formatted", "Text", "Bytes"] : ["Text", "Bytes"];
}

interface ShownProps {
  readonly form: Form;
  readonly found: Seen;
  readonly value: Uint8Array;
  readonly isExpanded: boolean;
}

function Shown({ form, found, value, isExpanded }: ShownProps): ComponentChildren {
  const { text = "", imageType = "" } = found;
  switch (form) {
    case "Formatted":
      return <Json text={text} isExpanded={isExpanded} />;
    case "Text":
      return <pre>{isExpanded ? text : text.slice(0, TEXT_LENGTH)}</pre>;
    case "Image":
      return <Image value={value} type={imageType} />;
    case "Bytes":
      return (
        <pre class="hex">
          {hexLines(isExpanded ? value : value.subarray(0, HEX_BYTES)).join("\n")}
        </pre>
      );
  }
}

function Json({ text, isExpanded }: { text: string; isExpanded: boolean }) {
  const parts = jsonParts(text);
  // Syntax highlighting a long document would take seconds.
  if (isExpanded && text.length > TEXT_LENGTH) return <pre>{formattedJson(text)}</pre>;
  return (
    <pre class="json">
      {firstOf(parts).map((part, index) =>
        part.kind === "sign" ? (
          part.text
        ) : (
          <span key={index} class={part.kind}>
            {part.text}
          </span>
        ),
      )}
    </pre>
  );
}

function firstOf(parts: readonly JsonPart[]): readonly JsonPart[] {
  let length = 0;
  const end = parts.findIndex(({ text }) => (length += text.length) > TEXT_LENGTH);
  const last = parts[end];
  if (last === undefined) return parts;
  // Truncate within the last token too, since one string can be very long.
  const rest = Math.max(0, last.text.length - (length - TEXT_LENGTH));
  return [...parts.slice(0, end), { ...last, text: last.text.slice(0, rest) }];
}

/** Shows a value in an `img` element, in which an SVG can neither run scripts nor load resources. */
function Image({ value, type }: { value: Uint8Array; type: string }) {
  const [url, setUrl] = useState<string>();
  const [isBroken, setBroken] = useState(false);
  useEffect(() => {
    const made = URL.createObjectURL(new Blob([new Uint8Array(value)], { type }));
    setUrl(made);
    setBroken(false);
    return () => URL.revokeObjectURL(made);
  }, [value, type]);
  if (isBroken)
    return <p class="soft">The value looks like {type}, but the browser cannot display it.</p>;
  return (
    <div class="image">
      {url !== undefined && (
        <img src={url} alt="The value as an image" onError={() => setBroken(true)} />
      )}
    </div>
  );
}
