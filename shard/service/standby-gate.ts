import {
  commandKeyspace,
  commandStep,
  decodedTxn,
  decodeKey,
  equalBytes,
  isCompact,
  isWriteOp,
  operationTags,
  standbyPositionKey,
  type Txn,
} from "#proto";

/** Present while the cluster is a standby. */
export interface StandbyGate {
  /** The id of the internal keyspace, once it exists. */
  readonly systemKeyspace: number | undefined;
}

/**
 * Whether a standby's leader rejects a valid command, which a router with outdated routes may send (R82). It
 * accepts what changes no user's key, and the parts of the replayer's transactions, whose home is the
 * position row. A finish always passes, because its transaction is decided.
 */
export function isForeignWrite(command: Uint8Array, { systemKeyspace }: StandbyGate): boolean {
  if (commandKeyspace(command) === systemKeyspace) return false;
  if (isCompact(command) || command[0] === operationTags.slice) return true;
  if (command[0] !== operationTags.step) return hasWrite(decodedTxn(command));
  const step = commandStep(command);
  const isReplayers =
    step.kind === "prepare" &&
    step.home.keyspace === systemKeyspace &&
    equalBytes(decodeKey(step.home.key, "hash"), standbyPositionKey);
  return !isReplayers && "part" in step && hasWrite(step.part.txn);
}

function hasWrite(txn: Txn): boolean {
  return txn.then.some(isWriteOp) || txn.else.some(isWriteOp);
}
