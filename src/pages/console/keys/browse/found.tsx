import { useEffect, useState } from "preact/hooks";
import { byteText } from "../names/byte-text.ts";
import { each, containing } from "./collectors.ts";
import { pagesOf } from "./read-page.ts";
import { Rows, type FolderProps } from "./rows.tsx";
import { useListing } from "./use-listing.ts";

/** The debounce delay while the user types. */
const DEBOUNCE_MS = 200;

interface FoundProps extends FolderProps {
  readonly wanted: string;
}

/** Search results: a cheap prefix search and, on request, a substring search that scans the folder. */
export function Found({ wanted, ...where }: FoundProps) {
  const [text, setText] = useState(wanted);
  const [isSubstringSearch, setSubstringSearch] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => {
      setText(wanted);
      setSubstringSearch(false);
    }, DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [wanted]);
  return (
    <div class="found">
      <PrefixMatches {...where} wanted={text} />
      {isSubstringSearch ? (
        <SubstringMatches {...where} wanted={text} />
      ) : (
        <button type="button" class="more" onClick={() => setSubstringSearch(true)}>
          Search for keys containing “{text}”
        </button>
      )}
    </div>
  );
}

function PrefixMatches({ bucket, folder, wanted, open }: FoundProps) {
  const prefix = folder + byteText(wanted);
  const listing = useListing(() => [pagesOf(bucket, prefix), each], [bucket, prefix]);
  return (
    <section>
      <h3>Keys starting with “{wanted}”</h3>
      <Rows
        bucket={bucket}
        folder={folder}
        open={open}
        listing={listing}
        nothing="No matches"
        isEndless
      />
    </section>
  );
}

function SubstringMatches({ bucket, folder, wanted, open }: FoundProps) {
  const listing = useListing(
    () => [pagesOf(bucket, folder), containing(wanted, { in: folder })],
    [bucket, folder, wanted],
  );
  return (
    <section>
      <h3>Other keys containing “{wanted}”</h3>
      <Rows bucket={bucket} folder={folder} open={open} listing={listing} nothing="No matches" />
    </section>
  );
}
