// Each kind of file, of damage and of stop at least once, and an intact directory after a power cut.
import { testDamageSeeds } from "./damage-seeds.ts";

testDamageSeeds({ cluster: [1, 3, 4, 6, 8, 38], single: [7, 10] });
