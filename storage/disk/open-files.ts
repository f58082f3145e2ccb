/**
 * The store's share of the file descriptors of a process (R41, ADR 86).
 * @module
 */
import { existsSync, readFileSync } from "node:fs";
import process from "node:process";

const limitsPath = "/proc/self/limits";
/** A higher limit, or none, is treated as this one. */
const openFilesMax = 2 ** 21;

/** The descriptors of a store beside those in RocksDB's cache of table and blob files. */
const uncachedFiles = {
  journal: 32,
  /** Up to twelve reader threads, whose event loops have about four each. */
  workers: 48,
  /** WAL, manifest, directories, the outputs of compactions, and the files that iterators keep open. */
  rocksdb: 112,
};

/** The process's limit on open files. Node raises it to the hard limit at its start. */
export function openFilesLimit(): number {
  const limit = Number(existsSync(limitsPath) ? limitInProc() : limitInReport());
  return Number.isNaN(limit) ? openFilesMax : Math.min(limit, openFilesMax);
}

function limitInProc(): string | undefined {
  return /^Max open files +(\S+)/m.exec(readFileSync(limitsPath, "latin1"))?.[1];
}

/** A diagnostic report is slower, but exists on macOS too. */
function limitInReport(): unknown {
  const report: { userLimits?: { open_files?: { soft: unknown } } } = process.report.getReport();
  return report.userLimits?.open_files?.soft;
}

/**
 * The table and blob files that RocksDB may keep open. The library's default is an eighth of the limit but
 * at least 1,024, which would leave nothing of a low limit.
 */
export function tableFilesMax(limit: number): number {
  return Math.floor(Math.min(limit / 4, Math.max(1024, limit / 8)));
}

/** The descriptors that connections must leave to the store. */
export function storeFilesMax(limit: number): number {
  return Object.values(uncachedFiles).reduce((sum, files) => sum + files, tableFilesMax(limit));
}
