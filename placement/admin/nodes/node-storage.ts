import { type ApiType, type Compaction, formatTimeToMs, type StorageStatus } from "#proto";
import { type AdminContext, type Respond, takeNode } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { nodeView } from "../views/views.ts";

/** `{name}`: the node, with what its disk holds. The node is queried, so the sizes are current. */
export function getNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const node = takeNode(model, parameters);
  parameters.end();
  const view = nodeView(model, node);
  const reply = (status?: StorageStatus): void => {
    const disk = status === undefined ? null : diskView(status);
    const compaction = status?.compaction === undefined ? null : compactionView(status.compaction);
    respond({ kind: "ok", status: 200, body: { ...view, disk, compaction } satisfies ApiType<"Node"> });
  };
  if (node.liveness === "down") reply();
  else context.storage(node.row.id, { action: "status" }, reply);
}

/**
 * `{name}`: starts to compact the node's store, unless that is running. Nothing is logged, because a repeat
 * is harmless.
 */
export function compactNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const { row, liveness } = takeNode(model, parameters);
  parameters.end();
  if (liveness === "down") throw new AdminError("conflict", `${row.name} is down`);
  context.storage(row.id, { action: "compact" }, (status) => {
    if (status?.compaction !== undefined)
      respond({ kind: "ok", status: 202, body: compactionView(status.compaction) });
    else
      respond({
        kind: "error",
        code: "timeout",
        detail: `${row.name} did not respond; it may have started to compact`,
      });
  });
}

function diskView({ usage, garbageBytes }: StorageStatus): ApiType<"DiskUsage"> {
  return {
    total_bytes: Object.values(usage).reduce((sum, bytes) => sum + bytes, 0),
    tables_bytes: usage.tables,
    blobs_bytes: usage.blobs,
    wal_bytes: usage.wal,
    journal_bytes: usage.journal,
    ballast_bytes: usage.ballast,
    other_bytes: usage.other,
    reclaimable_bytes: garbageBytes,
  };
}

function compactionView(compaction: Compaction): ApiType<"Compaction"> {
  return {
    state: compaction.state,
    started_at: formatTimeToMs(compaction.startedMicros),
    done_bytes: compaction.doneBytes,
    total_bytes: compaction.totalBytes,
    error: compaction.error ?? null,
  };
}
