// undici's entry point installs a global dispatcher, which would take over the application's own `fetch`.
import type * as undici from "undici";
// @ts-expect-error -- undici declares types only for its entry point
import untypedConnector from "undici/lib/core/connect.js";
// @ts-expect-error -- as above
import UntypedClient from "undici/lib/dispatcher/client.js";

export const Client: typeof undici.Client = UntypedClient;
export const buildConnector: typeof undici.buildConnector = untypedConnector;
