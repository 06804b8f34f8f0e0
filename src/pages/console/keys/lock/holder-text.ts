import type { Found } from "../../../../client/responses/reading.ts";
import { utf8Text } from "../../../../core/encoding/bytes.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";

const LENGTH_MAX = 200;

export function holderText({ value }: Found): string {
  const text = utf8Text(value);
  if (text === undefined || text.length > LENGTH_MAX)
    return `(a value of ${sizeText(value.length)})`;
  return text === "" ? "(no name)" : text;
}
