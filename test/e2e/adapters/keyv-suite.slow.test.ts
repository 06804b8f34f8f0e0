// Keyv's own conformance suite. It reads a value back within its TTL of one second, so it is not part of CI.
import keyvTestSuite, { keyvIteratorTests } from "@keyv/test-suite";
import { Keyv } from "keyv";
import * as vitest from "vitest";
import { KeyvQuorate } from "../../../src/client/adapters/keyv.ts";
import { useCluster } from "./use-cluster.ts";

const cluster = useCluster({ cache: { mode: "strong" } });
const store = (): KeyvQuorate => new KeyvQuorate({ client: cluster.client, bucket: "cache" });

vitest.describe("API, values and namespaces", () => keyvTestSuite(vitest, Keyv, store));
vitest.describe("iterator", () => keyvIteratorTests(vitest, Keyv, store));
