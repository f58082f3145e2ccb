/** Connects the `Monitor` of a process to its counters. @module */
import type { ApiType } from "#proto";
import type { Clock } from "#runtime";
import type { AssembledNode, AssembledRouter } from "../mod.ts";
import { Monitor } from "../monitor/monitor.ts";

export interface MonitoredProcess {
  readonly name: string;
  readonly service: AssembledNode | AssembledRouter;
  readonly clock: Clock;
  readonly localView: () => ApiType<"LocalView"> | undefined;
}

export function createMonitor(parts: MonitoredProcess): Monitor {
  const { service } = parts;
  const node = "placement" in service ? service : undefined;
  return new Monitor({
    ...parts,
    // A node that restarts without a quorum gets no routes, but may have a replica of placement.
    knownNodes: () => (service.routes.loaded ? service.routes.nodes : (node?.placement.knownNodes ?? [])),
    isStoredToken: (name) => service.tokens.table.tokens.some((token) => token.name === name),
    totals: () => {
      const { reads, scans, writes, unavailable, timeouts, tooBusy } = service.router.stats;
      const { hits = 0, misses = 0 } = node?.engine.caches.usage().row ?? {};
      const errors = unavailable + timeouts + tooBusy;
      return { reads: reads + scans, writes, errors, cacheHits: hits, cacheMisses: misses };
    },
  });
}
