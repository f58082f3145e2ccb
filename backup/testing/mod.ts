/** Fixtures for the tests of this module, of the command and of the simulator. @module */

export { rangesOf, recordedCoverage } from "../archive/archive-index.ts";
export { DamageError } from "../archive/objects.ts";
export { Archive } from "../archive/reader.ts";
export { Appender } from "../archiver/appender.ts";
export { Backlogs } from "../archiver/backlogs.ts";
export { BaseJob } from "../archiver/base-job.ts";
export { FeedBuffer } from "../archiver/feed-buffer.ts";
export { Retention } from "../archiver/retention.ts";
export { fetchAll, type Request, sendJson } from "../base/cluster.ts";
export { StoreError } from "../base/store.ts";
export { EncryptedStore } from "../encryption/encrypted-store.ts";
export type { RestoreOperator } from "../restore/restorer.ts";
export { StandbyTarget } from "../standby/target.ts";
export {
  ArchiveFixture,
  type GivenRow,
  type GivenTransaction,
  MemoryStore,
  partLines,
} from "./archive-fixture.ts";
export { stateAt } from "./archive-state.ts";
export { keyFileOf, keyringOf, newKey, oldKey, type SampleKey } from "./keys.ts";
