import { parseEndpoints } from "../../client/endpoints/parse-endpoint.ts";
import { messageOf } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import type { Format } from "../output/formats.ts";
import { listOf } from "./table.ts";

/** Where the nodes are, and the files by which they and the user authenticate themselves. */
export interface EndpointFlags {
  readonly endpoints: string;
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly tokenFile?: string | undefined;
}

export interface GlobalFlags extends EndpointFlags {
  readonly output: Format;
  readonly profile?: string;
  readonly quiet?: boolean;
  readonly color?: boolean;
}

/** The endpoints of Quorate's nodes, without credentials, so commands may print them. @throws CliError */
export function endpointsOf({ endpoints }: EndpointFlags): readonly string[] {
  const urls = listOf(endpoints);
  if (!/[@?]/.test(endpoints)) return urls;
  try {
    return parseEndpoints(urls);
  } catch (error) {
    throw new CliError(EXIT.usage, messageOf(error));
  }
}
