// With damage.ci.test.ts: every damage in every kind of file, and no damage after each kind of stop.
import { testDamageSeeds } from "./damage-seeds.ts";

testDamageSeeds({ cluster: [2, 5, 7, 9, 10, 11, 12, 13, 25], single: [1, 12] });
