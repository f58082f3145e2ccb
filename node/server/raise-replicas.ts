/**
 * `--raise-replicas`, which gives a cluster that began with one replica of each key three.
 * @module
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type AdminRequest, asDocument, documentsOf } from "#proto";
import { auditTarget, type Router, type Services, serverActor } from "#router/routing";
import type { Cancel, Clock, Logger } from "#runtime";
import { replaceFile } from "#storage";

const raisedReplicas = 3;
const requestTimeoutMs = 5_000;
const retryMs = 1_000;
/** This empty file of the data directory records that the node has nothing left to raise. */
const markerName = "replicated";

export interface RaiseParts {
  readonly router: Pick<Router, "admin">;
  readonly services: Pick<Services, "audit">;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Changes the setting `replicas` from 1 to 3, after nodes on three hosts are up; before that, no keyspace
 * could be created with three. It happens once in the life of a node, so that a later value stays in force.
 */
export function raiseReplicasOnce({ router, services, dataDir, clock, logger }: RaiseParts): Cancel {
  const marker = join(dataDir, markerName);
  let isCancelled = false;
  let cancelTimer: Cancel = () => {};
  const retry = (): void => {
    cancelTimer = clock.after(retryMs, attempt);
  };
  const request = (sent: AdminRequest, onSuccess: (body: unknown) => void): void =>
    router.admin(sent, requestTimeoutMs, (outcome) => {
      if (isCancelled) return;
      if (outcome.kind === "ok") onSuccess(outcome.body);
      else retry();
    });
  const finish = (): void =>
    void replaceFile(marker, new Uint8Array()).catch((error: unknown) =>
      logger.warn({ path: marker, error }, "the next start will check the number of replicas again"),
    );
  const raise = (): void => {
    const target = auditTarget([["replicas", raisedReplicas]]);
    const audit = services.audit.ifApplied({
      ...serverActor,
      type: "admin",
      operation: "changeSettings",
      target,
    });
    request({ operation: "config.set", parameters: { changes: { replicas: raisedReplicas } }, audit }, () => {
      logger.info({ replicas: raisedReplicas }, "raised the replicas of each key");
      finish();
    });
  };
  const attempt = (): void =>
    request({ operation: "config.get", parameters: {} }, (settings) => {
      if (asDocument(settings)["replicas"] !== 1) return finish();
      request({ operation: "nodes.list", parameters: {} }, (nodes) =>
        countLiveHosts(nodes) >= raisedReplicas ? raise() : retry(),
      );
    });
  if (!existsSync(marker)) attempt();
  return () => {
    isCancelled = true;
    cancelTimer();
  };
}

/** A node without the label `host` counts as a host of its own, as it does for placement. */
function countLiveHosts(nodes: unknown): number {
  const live = documentsOf(asDocument(nodes)["items"]).filter(
    (node) => node["liveness"] === "up" && node["membership"] === "active",
  );
  return new Set(live.map((node) => asDocument(node["labels"])["host"] ?? node["id"])).size;
}
