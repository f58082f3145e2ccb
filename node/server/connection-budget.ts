import { connectionsMax, surplusConnectionsMax } from "#router/http";
import type { Logger } from "#runtime";
import { storeFilesMax } from "#storage";

/** The descriptors of Node itself, NATS, the listening sockets, and files that are read briefly. */
const processFiles = 64;
/** A server with fewer connections could not be operated, so these are taken from the reserve. */
const connectionsMin = 32;

/**
 * The connections that a process can serve without taking the file descriptors that it needs itself (R41).
 * Warns if they are fewer than one port may have.
 */
export function connectionBudget(kind: "node" | "router", openFilesLimit: number, logger: Logger): number {
  const storeFiles = kind === "node" ? storeFilesMax(openFilesLimit) : 0;
  const spareFiles = openFilesLimit - processFiles - storeFiles - surplusConnectionsMax;
  const connections = Math.max(connectionsMin, spareFiles);
  if (connections < connectionsMax) {
    const effect =
      spareFiles < connectionsMin ? "can run out of them" : `accepts only ${connections} connections`;
    logger.warn(
      { openFilesLimit, connections },
      `the limit on open files is low, so this ${kind} ${effect}; raise it to 65536 (ulimit -n, LimitNOFILE)`,
    );
  }
  return connections;
}
