import { ProtocolError, type WriteResult } from "#proto";

/** The result of an evaluated write. It is recorded, and a retry receives it again. */
export type Effect = Extract<WriteResult, { kind: "put" | "deleted" | "rejected" | "evaluated" | "locked" }>;

/** These numbers are stored and must never change. */
const kinds = {
  put: 1,
  deleted: 2,
  nothingDeleted: 3,
  rejected: 4,
  evaluated: 5,
  replayed: 6,
  locked: 7,
} as const;

export function kindOf(effect: Effect): number {
  switch (effect.kind) {
    case "put":
      return kinds.put;
    case "deleted":
      return effect.deleted ? kinds.deleted : kinds.nothingDeleted;
    case "evaluated":
      return effect.replayed ? kinds.replayed : kinds.evaluated;
    case "locked":
      return kinds.locked;
    default:
      return kinds.rejected;
  }
}

/**
 * @param readResponse - reads a transaction's response; called only for the kinds that have one
 * @throws ProtocolError
 */
export function effectOf(kind: number, revision: number, readResponse: () => Uint8Array): Effect {
  switch (kind) {
    case kinds.put:
      return { kind: "put", revision };
    case kinds.deleted:
    case kinds.nothingDeleted:
      return { kind: "deleted", deleted: kind === kinds.deleted, revision };
    case kinds.rejected:
      return { kind: "rejected", reason: "precondition_failed", revision };
    case kinds.locked:
      return { kind: "locked", revision };
    case kinds.evaluated:
    case kinds.replayed:
      return { kind: "evaluated", revision, response: readResponse(), replayed: kind === kinds.replayed };
    default:
      throw new ProtocolError(`session record: unknown kind ${kind}`);
  }
}
