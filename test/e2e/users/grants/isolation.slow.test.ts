import { GRANT_MUTANTS } from "../../../support/mutants/grants.ts";
import { testIsolation } from "./isolation.suite.ts";

testIsolation({ cases: 30, mutants: [...GRANT_MUTANTS.keys()] });
