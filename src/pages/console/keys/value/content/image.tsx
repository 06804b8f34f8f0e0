import { useEffect, useState } from "preact/hooks";

/** Shows a value in an `img` element, in which an SVG can neither run scripts nor load resources. */
export function Image({ value, type }: { value: Uint8Array; type: string }) {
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
