import { type AssembledNode, assembleNode, assembleRouter } from "#node";
import type { Assembly, NodeParts, PlacementView, ProcessParts } from "./assembly.ts";

/** Nodes shrink their logs and journals in every lull, so that faults interrupt that too. */
const quiet = {
  intervalMs: 1500,
  writtenBytesMax: 64 * 1024,
  flushBytesMin: 96 * 1024,
  logBytesMin: 64 * 1024,
};

/** Assembles nodes and routers as in production, on a simulated clock, disk and network. */
export const productAssembly: Assembly = {
  node(parts: NodeParts, done) {
    const {
      name,
      cluster,
      bootstrap,
      supports,
      engine,
      wire,
      bulkWire,
      clock,
      random,
      logger,
      timing,
      limits,
      overrides,
      onFatal,
    } = parts;
    assembleNode(
      {
        name,
        cluster,
        http: `${name}:80`,
        labels: { host: parts.host, ...(parts.isCold ? { tier: "cold" } : {}) },
        ...(bootstrap === undefined ? {} : { bootstrap }),
        ...(supports === undefined ? {} : { supports }),
        engine,
        disk: {
          measure: (found) =>
            found({ tables: 0, blobs: 0, wal: 0, journal: parts.journalBytes(), ballast: 0, other: 0 }),
          quiet,
        },
        wire,
        bulkWire,
        clock,
        random,
        logger,
        timing,
        limits,
        transportLimits: {
          windowBytes: limits.windowBytes,
          minWindowBytes: Math.min(limits.windowBytes, 256 * 1024),
        },
        pid: 1,
        version: "0.0.0",
        onFatal,
        overrides,
      },
      (result) => {
        if (!result.ok) {
          done(result);
          return;
        }
        const { node } = result;
        const { nodeId, host, router, services, routes } = node;
        done({
          ok: true,
          process: {
            nodeId,
            clock: node.clock,
            host,
            shards: node.shards,
            router,
            services,
            routes,
            get settings() {
              return node.settings;
            },
            clusterVersion: node.clusterVersion,
            placement: () => viewOf(node.placement.model),
            noteDamage: (reason) => node.noteDamage(reason),
            withdraw: () => node.withdraw(),
            isWithdrawn: () => node.isWithdrawn,
            ready: () => node.isSettled,
            stop: (stopped) => node.stop({ handOver: false }, stopped),
            kill: () => node.kill(),
          },
        });
      },
    );
  },

  router(parts: ProcessParts, done) {
    const { cluster, wire, clock, random, logger } = parts;
    assembleRouter({ cluster, wire, clock, random, logger }, (assembled) => {
      const { router, services, routes } = assembled;
      done({
        ok: true,
        process: {
          clock: assembled.clock,
          router,
          services,
          routes,
          ready: () => assembled.ready(),
          stop: (stopped) => assembled.stop(stopped),
          kill: () => assembled.kill(),
        },
      });
    });
  },
};

function viewOf(model: AssembledNode["placement"]["model"]): PlacementView | undefined {
  if (model === undefined) return undefined;
  const { nodes, operations, jobs, own, keyspaces, decisions } = model.state;
  const countRunning = (kind: "split" | "merge"): number =>
    [...operations.values()].filter((row) => row.state === "running" && row.kind === kind).length;
  return {
    shards: [...model.shards.values()].map((shard) => shard.descriptor),
    nodes: [...nodes.values()].map(({ name, membership }) => ({ name, membership })),
    keyspaces: [...keyspaces.values()],
    own,
    scrubRun: model.state.scrubRun,
    coldKeyspaces: [...keyspaces.values()].filter(({ tier }) => tier !== undefined).map(({ id }) => id),
    get decisions() {
      return [...decisions.values()].flat().map(({ reason }) => reason);
    },
    running: [...operations.values(), ...jobs.values()].filter(({ state }) => state === "running").length,
    runningSplits: countRunning("split"),
    runningMerges: countRunning("merge"),
    isCreating: [...model.shards.values()].some(({ creation }) => creation !== undefined),
  };
}
