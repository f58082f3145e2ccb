/**
 * Backups, archives, restores and standbys, over an injected clock, store and client (R37).
 * @module
 */
export { rangeText, type TimeRange } from "./archive/archive-index.ts";
export { type Checked, checkArchive } from "./archive/check.ts";
export { gzipInThreadPool } from "./archive/gzip.ts";
export { segmentName } from "./archive/objects.ts";
export { openArchive } from "./archive/reader.ts";
export { aheadWarning } from "./archive/warnings.ts";
export type { ArchiverOptions } from "./archiver/appender.ts";
export { Archiver } from "./archiver/archiver.ts";
export { serveMetrics } from "./archiver/metrics-server.ts";
export { clusterSource } from "./archiver/source.ts";
export type { Api, Cluster } from "./base/cluster.ts";
export type { Environment, Timers } from "./base/environment.ts";
export { BackupError, ClusterError } from "./base/errors.ts";
export { interruptible } from "./base/interruption.ts";
export { Spool } from "./base/spool.ts";
export type { Store } from "./base/store.ts";
export { parseKeyFile } from "./encryption/key-file.ts";
export type { Keyring } from "./encryption/keyring.ts";
export { configurationLine, lacksTokens } from "./format/configuration.ts";
export {
  byteLength,
  exceedsTtlLimit,
  InvalidRow,
  isExpired,
  type JsonBytes,
  jsonBytesOf,
  parseRow,
  type Row,
  rowFields,
} from "./format/rows.ts";
export { describeClosure, openCluster } from "./rebuild/closure.ts";
export { neverRestored } from "./rebuild/omissions.ts";
export { Rebuild, type Rebuilt } from "./rebuild/rebuild.ts";
export { archiveSections } from "./restore/archive-source.ts";
export { backupSections, type Input, type SavedBackup } from "./restore/backup-source.ts";
export { Batcher, batchesOf, checkValueSize, putAll } from "./restore/bulk-put.ts";
export type { RestoreOptions } from "./restore/options.ts";
export { isSelectionEmpty, Restorer } from "./restore/restorer.ts";
export { type Restored, totalOf } from "./restore/result.ts";
export type { Sections } from "./restore/section.ts";
export { StoredRows } from "./restore/stored-rows.ts";
export { WrittenStructures } from "./restore/structures.ts";
export { type BackupOptions, backUpToFolder, backUpToStream, completeLine } from "./single/backup.ts";
export { awaitArchiveEnd, type Promotable } from "./standby/archive-end.ts";
export { raiseAbovePosition } from "./standby/floor.ts";
export { awaitPosition, enterStandby, promoteStandby } from "./standby/promotion.ts";
export { Replayer } from "./standby/replayer.ts";
export { describeStatus, fetchStatus } from "./standby/state.ts";
export { DirectoryStore } from "./stores/directory-store.ts";
export { isArchive, isUrl, openStore } from "./stores/open-store.ts";
export { realFiles, realTemporaryFiles } from "./stores/real-files.ts";
export { parseS3Url } from "./stores/s3-location.ts";
