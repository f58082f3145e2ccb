import { addressOf, buildTooOldError, isName } from "#proto";
import { defaultTiming } from "#raft/host";
import type { Cancel } from "#runtime";
import { ClusterClock } from "../clock/cluster-clock.ts";
import { readStoredMicros } from "../clock/steps.ts";
import { type Member, readIdentity, whyNotOwner } from "../identity/identity.ts";
import { leftBehindText } from "../identity/other-clusters.ts";
import { NodeLineageCheck } from "../lineage/check.ts";
import { readOutdatedBy } from "../lineage/rejections.ts";
import { Enrollment } from "./enrollment.ts";
import { AssembledNode, type Entry } from "./node.ts";
import { type AssembleOptions, supportedVersionOf } from "./options.ts";

export type AssembleResult =
  | { readonly ok: true; readonly node: AssembledNode }
  /** Why the node cannot start, as a message for the operator, and whether another start would fail too. */
  | { readonly ok: false; readonly rejection: string; readonly isPermanent: boolean };

/**
 * Starts a node with the identity in its data directory. With an empty directory the node joins the cluster
 * of that name or, with `bootstrap` or `founding`, creates it. `done` is called once.
 * @returns a function that cancels the start, if `done` has not been called yet
 */
export function assembleNode(options: AssembleOptions, done: (result: AssembleResult) => void): () => void {
  if (!isName(options.name)) return rejectNow(done, `invalid node name: ${options.name}`);
  if (!isName(options.cluster)) return rejectNow(done, `invalid cluster name: ${options.cluster}`);
  const identity = readIdentity(options.engine);
  const mismatch = identity && whyNotOwner(identity, options);
  if (mismatch !== undefined) return rejectNow(done, mismatch);
  const tooOld = buildTooOldError(
    supportedVersionOf(options),
    identity?.kind === "member" ? identity.clusterVersion : 1,
  );
  if (tooOld !== undefined) return rejectNow(done, tooOld);
  if (identity?.kind === "member" && identity.leftBehindBy !== undefined)
    return rejectNow(done, leftBehindText(identity, identity.leftBehindBy));
  // R30, R64: the bootstrap flags do nothing on a directory that holds a node.
  if (identity?.kind === "member") return startMember(options, identity, { members: [], isNew: false }, done);
  const isNew = identity === undefined;
  let cancelStart: Cancel = () => {};
  const enrollment = new Enrollment(options, identity, {
    onMember: (member, members) => {
      cancelStart = startMember(options, member, { members, isNew }, done);
    },
    onRejected: (rejection, isPermanent) => done({ ok: false, rejection, isPermanent }),
  });
  enrollment.start();
  return () => {
    enrollment.close();
    cancelStart();
  };
}

/**
 * Runs the node after its lineage check has found no sign that the data directory is a copy or out of date
 * (R1). Its clock is compared with the other nodes' meanwhile (R112).
 */
function startMember(
  options: AssembleOptions,
  identity: Member,
  entry: Entry,
  done: (result: AssembleResult) => void,
): Cancel {
  const lineage = new NodeLineageCheck({ ...options, identity });
  const roundMs = (options.timing?.heartbeatMs ?? defaultTiming.heartbeatMs) / 2;
  // Another process of this node may end, and a full disk may get space, but this mark stays.
  const isPermanent = readOutdatedBy(options.engine, identity) !== undefined;
  const storedMicros = readStoredMicros(options.engine);
  const clock = new ClusterClock({ ...options, self: addressOf(identity.nodeId), storedMicros });
  let isStarted = false;
  lineage.start(entry.isNew ? undefined : roundMs, (rejection) => {
    if (rejection !== undefined) {
      clock.close();
      return done({ ok: false, rejection, isPermanent });
    }
    isStarted = true;
    done({ ok: true, node: new AssembledNode({ ...options, clock }, identity, lineage, entry) });
  });
  return () => {
    if (isStarted) return;
    lineage.kill();
    clock.close();
  };
}

function rejectNow(done: (result: AssembleResult) => void, rejection: string): () => void {
  done({ ok: false, rejection, isPermanent: true });
  return () => {};
}
