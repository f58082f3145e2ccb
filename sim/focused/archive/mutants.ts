import { type Api, Restorer } from "#backup";
import { Appender, Archive, BaseJob, DamageError, MemoryStore, StandbyTarget } from "#backup/testing";
import { equalBytes, standbyPositionKey } from "#proto";
import { RouteCache } from "#router/routing";
import { replacing, rewritingTxns } from "../../mutants/mutant.ts";
import { basePlan } from "../plan.ts";
import type { Focus, FocusedMutant } from "../run.ts";
import { Drill } from "./drill.ts";
import { HttpCluster } from "./http-cluster.ts";
import type { ArchivePlan } from "./plan.ts";

export const archiveMutants: readonly FocusedMutant[] = [
  {
    name: "segment-before-its-base",
    about: "R80: the index names a base whose objects are still being written",
    runs: calmRuns({ baseEveryMs: 500, storeFaults: 0.06 }),
    install: () =>
      replacing(
        BaseJob.prototype,
        "run",
        (run) =>
          function (this: BaseJob, parts) {
            const create = (name: string, bytes: Uint8Array): Promise<boolean> => {
              parts.store.create(name, bytes).catch(() => {});
              return Promise.resolve(true);
            };
            return run.call(this, { ...parts, store: { ...parts.store, create } });
          },
      ),
  },
  {
    name: "two-writers-of-a-segment",
    about: "R80: an archiver replaces the segment that another one has written",
    runs: calmRuns({ processFaultMsMax: 700 }),
    install: () =>
      replacing(
        MemoryStore.prototype,
        "create",
        (create) =>
          function (this: MemoryStore, name, bytes) {
            if (name.startsWith("segments/")) this.objects.delete(name);
            return create.call(this, name, bytes);
          },
      ),
  },
  {
    name: "archiver-ignores-a-loss",
    about: "R94: an archiver finds an object missing, and goes on reporting the times that need it",
    stalls: "the archive is as the cluster lists it",
    runs: calmRuns({ losesObjectAtMs: 500 }),
    install: () => replacing(Appender.prototype, "noteLoss", () => () => {}),
  },
  {
    name: "restore-passes-damage",
    about: "R81: a restore takes a damaged segment for the end of the changes, and writes what it has",
    runs: calmRuns({}),
    install: () =>
      replacing(
        Archive.prototype,
        "changes",
        (changes) =>
          async function* (this: Archive, plan) {
            try {
              yield* changes.call(this, plan);
            } catch (error) {
              if (!(error instanceof DamageError)) throw error;
            }
          },
      ),
  },
  {
    name: "restore-forgets-a-lost-response",
    about: "R81: after a lost response, a restore takes its own writes for those of a client",
    runs: calmRuns({ second: "range", restoreFaults: 0.15 }),
    install: () =>
      replacing(
        HttpCluster.prototype,
        "openFor",
        (openFor) =>
          function (this: HttpCluster, process) {
            const cluster = openFor.call(this, process);
            const forgetful = (api: Api): Api => ({
              ...api,
              call: ({ onUnknown: _, ...request }) => api.call(request),
            });
            return { ...cluster, open: (turn) => forgetful(cluster.open(turn)) };
          },
      ),
  },
  {
    name: "standby-ignores-its-position",
    about: "R82: a standby applies a replayer's changes without comparing the position",
    runs: calmRuns({ processFaultMsMax: 500, requestFaults: 0.03, batchChangesMax: 3 }),
    node: rewritingTxns((txn) => ({
      ...txn,
      if: txn.if.filter(({ key }) => !equalBytes(key, standbyPositionKey)),
    })),
  },
  {
    name: "standby-divides-a-transaction",
    about:
      "R82: a replayer sends the changes of a transaction in two batches, and does not say that it is loading",
    runs: calmRuns({ batchChangesMax: 3 }),
    install: () =>
      replacing(
        StandbyTarget.prototype,
        "add",
        (add) =>
          async function (this: StandbyTarget, changes, progress) {
            await add.call(this, changes.slice(0, 1), progress);
            await add.call(this, changes.slice(1), progress);
          },
      ),
  },
  {
    name: "closed-cluster-serves-clients",
    about: "R95: a router does not take the closed state from its route table",
    runs: calmRuns({ rebuilds: true }),
    install: () => {
      const original = Object.getOwnPropertyDescriptor(RouteCache.prototype, "isClusterClosed") ?? {};
      Object.defineProperty(RouteCache.prototype, "isClusterClosed", { get: () => false });
      return () => void Object.defineProperty(RouteCache.prototype, "isClusterClosed", original);
    },
  },
  {
    name: "rebuild-opens-before-its-load",
    about: "R95: a rebuild opens the cluster while its last keyspace is not loaded",
    runs: calmRuns({ rebuilds: true, second: "range" }),
    install: () =>
      replacing(
        Restorer.prototype,
        "restoreOne",
        (restoreOne) =>
          function (this: Restorer, section) {
            return restoreOne.call(this, { ...section, keyspaces: section.keyspaces.slice(0, -1) });
          },
      ),
  },
];

/** Runs of two single nodes that have only the given faults. */
function calmRuns(changes: Partial<ArchivePlan>): Pick<Focus, "plan" | "phases"> {
  const machines = { nodes: 1, replicas: 1, shards: 2, statelessRouters: 0, faultMs: 2_000 };
  const calm = {
    second: undefined,
    changesKeyspaces: false,
    isEarly: false,
    hasLeases: false,
    dropsChanges: false,
    losesObjectAtMs: undefined,
    baseEveryMs: 60_000,
    keepMs: undefined,
    storeFaults: 0,
    requestFaults: 0,
    restoreFaults: 0,
    processFaultMsMax: 1_000_000,
    batchChangesMax: 1_000,
    rebuilds: false,
    startsClosed: true,
    promotesAtMs: undefined,
  };
  return {
    plan: (seed) => basePlan(seed, machines),
    phases: (run) => new Drill(run, { ...calm, standby: run.plan, ...changes }).play(),
  };
}
