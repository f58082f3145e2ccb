import type { Snapshot } from "../../snapshots/snapshot.ts";

/** One transaction's use of a snapshot. */
export interface SnapshotShare {
  readonly opened: Promise<Snapshot<Uint8Array>>;
  /** The value of `TxSnapshots.requests` after the snapshot was requested. */
  readonly request: number;
  /** Closes the snapshot if no other transaction uses it. Never throws. */
  leave(): Promise<void>;
}

/**
 * The snapshots of one client's transactions. Servers allow only a few at a time, so concurrent transactions
 * share them. A transaction may use one that was requested after its own start, because that instant lies
 * within the call (R67).
 */
export class TxSnapshots {
  /** The number of snapshots requested so far. */
  requests = 0;
  readonly #latest = new Map<
    string,
    { readonly opened: Promise<Snapshot<Uint8Array>>; readonly request: number; users: number }
  >();

  /**
   * @param scope - identifies what `open` covers
   * @param after - a value of `requests`; the snapshot must have been requested later
   */
  join(scope: string, after: number, open: () => Promise<Snapshot<Uint8Array>>): SnapshotShare {
    const latest = this.#latest.get(scope);
    const shared =
      latest !== undefined && latest.request > after
        ? latest
        : { opened: open(), request: ++this.requests, users: 0 };
    this.#latest.set(scope, shared);
    shared.users += 1;
    const leave = async (): Promise<void> => {
      shared.users -= 1;
      if (shared.users > 0) return;
      if (this.#latest.get(scope) === shared) this.#latest.delete(scope);
      await shared.opened.then(
        (snapshot) => snapshot.close(),
        () => {},
      );
    };
    return { opened: shared.opened, request: shared.request, leave };
  }
}
