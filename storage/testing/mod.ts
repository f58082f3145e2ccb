/**
 * The simulated disk and the in-memory engine, for tests and the simulator. Production code must not import
 * them.
 * @module
 */

export { eraseByWrite, ingestByWrite } from "./by-write.ts";
export { ColdEngine, type ColdReads, openCold } from "./cold-engine.ts";
export { type CrashOptions, MemoryDisk, type SlowTables } from "./memory-disk.ts";
export { openMemory } from "./memory-engine.ts";
export { MemoryFiles } from "./memory-files.ts";
