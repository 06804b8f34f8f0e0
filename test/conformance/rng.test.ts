// Runs the contract of the random number generator against the production one and the simulator's.
import { systemRng } from "../../src/node/io/system-rng.ts";
import { SeededRng } from "../../src/simulation/adapters/seeded-rng.ts";
import { rngSuite } from "./rng.suite.ts";

rngSuite("system", systemRng);
rngSuite("seeded", () => new SeededRng(4711));
