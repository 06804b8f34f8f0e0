// The entry point of `quorate/testing`. It is bundled as CommonJS, next to the bundles of nodes.ts and worker.ts.
export type {
  Cluster,
  LossOptions,
  ReplicasOptions,
  SimulatedCluster,
  SimulationOptions,
  TestCluster,
  TestClusterOptions,
} from "./cluster-api.ts";
export { simulate } from "./simulate.ts";
export { startTestCluster } from "./start-test-cluster.ts";
export type {
  ConsistencyError,
  ConsistencyOptions,
  FaultName,
  OperationResult,
  RecordedHistory,
  Recorder,
  Schedule,
  ScheduleOptions,
  Step,
} from "./properties/api.ts";
export { assertConsistent } from "./properties/assert-consistent.ts";
export { createRecorder } from "./properties/recorder.ts";
export { runSchedule } from "./properties/run-schedule.ts";
export { schedules } from "./properties/schedules.ts";
