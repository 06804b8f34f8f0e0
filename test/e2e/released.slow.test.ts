import { COMMITS_IN_CI, testReleasedData } from "./released.suite.ts";

testReleasedData((commit) => !COMMITS_IN_CI.includes(commit));
