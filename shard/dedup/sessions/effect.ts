import { ProtocolError, type WriteResult } from "#proto";

/** The result of an evaluated write. It is recorded, and a retry receives it again. */
export type Effect = Extract<
  WriteResult,
  { kind: "put" | "deleted" | "precondition_failed" | "ran" | "locked" }
>;

/** These numbers are stored and must never change. */
const kinds = {
  put: 1,
  deleted: 2,
  nothingDeleted: 3,
  preconditionFailed: 4,
  ran: 5,
  replayed: 6,
  locked: 7,
} as const;

export function kindOf(effect: Effect): number {
  switch (effect.kind) {
    case "put":
      return kinds.put;
    case "deleted":
      return effect.deleted ? kinds.deleted : kinds.nothingDeleted;
    case "ran":
      return effect.replayed ? kinds.replayed : kinds.ran;
    case "locked":
      return kinds.locked;
    default:
      return kinds.preconditionFailed;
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
    case kinds.preconditionFailed:
      return { kind: "precondition_failed", revision };
    case kinds.locked:
      return { kind: "locked", revision };
    case kinds.ran:
    case kinds.replayed:
      return { kind: "ran", revision, answer: readResponse(), replayed: kind === kinds.replayed };
    default:
      throw new ProtocolError(`session record: unknown kind ${kind}`);
  }
}
