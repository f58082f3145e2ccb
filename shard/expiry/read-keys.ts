import { commandCondition, commandKey, commandTag, decodeWrite, operationTags, type TxnOp } from "#proto";

/**
 * The keys whose state can change the result of a write. A blind put has none.
 * @param command - a router's write that has been validated
 * @returns `any` for a write that reads a range
 */
export function keysReadBy(command: Uint8Array): readonly Uint8Array[] | "any" {
  const tag = commandTag(command);
  if (tag === operationTags.slice) return "any";
  if (tag === operationTags.put && commandCondition(command) === undefined) return [];
  if (tag === operationTags.put || tag === operationTags.delete) return [commandKey(command)];
  const { txn, step } = decodeWrite(command);
  const part = step !== undefined && "part" in step ? step.part : undefined;
  if (part !== undefined && part.ranges.length > 0) return "any";
  const own = txn ?? part?.txn;
  if (own === undefined) return [];
  return [...own.if, ...own.then.filter(readsKey), ...own.else.filter(readsKey)].map(({ key }) => key);
}

function readsKey(op: TxnOp): boolean {
  if (op.kind !== "put") return true;
  return op.condition !== undefined || op.compare !== undefined || op.lifetime?.kind === "kept";
}
