import { testIsolation } from "./isolation.suite.ts";

testIsolation({ cases: 2, mutants: ["batch-skips-check"] });
