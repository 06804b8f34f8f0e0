import { testIsolation } from "./isolation.suite.ts";

testIsolation({ cases: 4, mutants: ["batch-skips-check"] });
