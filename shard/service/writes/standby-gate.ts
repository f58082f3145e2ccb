import {
  closedText,
  commandKeyspace,
  type DecodedWrite,
  decodeKey,
  equalBytes,
  isWriteOp,
  openText,
  standbyPositionKey,
  systemKeyspace,
  type Txn,
} from "#proto";

/** The part of a node's routes that decides whose writes its leaders accept. */
export interface GateRoutes {
  readonly isStandby: boolean;
  readonly isClusterClosed: boolean;
  keyspace(name: string): { readonly descriptor: { readonly id: number } } | undefined;
}

/**
 * Whether a standby's leader rejects a valid command, which a router with outdated routes may send (R82). It
 * accepts what changes no user's key, and the parts of the replayer's transactions, whose home is the
 * position row.
 */
export function isForeignWrite(write: DecodedWrite, routes: GateRoutes): boolean {
  if (!routes.isStandby || !changesUserKey(write, routes)) return false;
  const { step } = write;
  const isReplayers =
    step?.kind === "prepare" &&
    isInternal(step.home.keyspace, routes) &&
    equalBytes(decodeKey(step.home.key, "hash"), standbyPositionKey);
  return !isReplayers;
}

/**
 * Returns the reason for rejecting a client's write in a closed cluster, or a rebuild's in an open one (R95).
 * The write's router may have outdated routes, or may have admitted it before the state changed.
 */
export function closureReason(
  write: DecodedWrite,
  isRebuild: boolean,
  routes: GateRoutes,
): string | undefined {
  if (routes.isClusterClosed === isRebuild || !changesUserKey(write, routes)) return undefined;
  return isRebuild ? openText : closedText;
}

/** A finish does not count, because its transaction is decided. */
function changesUserKey({ command, txn, step }: DecodedWrite, routes: GateRoutes): boolean {
  if (isInternal(commandKeyspace(command), routes)) return false;
  if (txn !== undefined) return hasWrite(txn);
  if (step !== undefined) return "part" in step && hasWrite(step.part.txn);
  return true;
}

function isInternal(keyspace: number, routes: GateRoutes): boolean {
  return keyspace === routes.keyspace(systemKeyspace)?.descriptor.id;
}

function hasWrite(txn: Txn): boolean {
  return txn.then.some(isWriteOp) || txn.else.some(isWriteOp);
}
