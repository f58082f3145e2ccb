import { KvorumError } from "../../base/errors.ts";
import { sharedByCalls } from "../../base/sharing.ts";
import type { Entry, Keys, Read } from "../../base/types.ts";
import { atMost, timedOut, within } from "../../base/within.ts";
import { operationsMax } from "../../requests/batch.ts";
import type { Deadline } from "../../requests/deadline.ts";
import { located, op } from "../../requests/operations.ts";
import type { Space } from "../../requests/space.ts";
import type { Snapshot, SnapshotOptions } from "../../snapshots/snapshot.ts";
import { type Bounds, boundsOf, compare } from "../../values/bounds.ts";
import { textOf, toBytes } from "../../values/bytes.ts";
import { bytes } from "../../values/codec.ts";
import { type Item, type Stored, storedOf } from "../../values/entry.ts";
import type { Located } from "../located.ts";
import { idOf } from "../located.ts";
import { sendTransaction } from "../txn.ts";
import { type SnapshotShare, TxSnapshots } from "./snapshots.ts";

/** Keys of one keyspace. */
export interface KeyspaceRange extends Bounds {
  readonly keyspace: string;
}

/** What a run has read. */
export interface ReadSet {
  readonly keys: readonly Located[];
  readonly ranges: readonly KeyspaceRange[];
}

/** The server's limit for the prefix of a snapshot. */
const prefixBytesMax = 256;
/** How long a snapshot outlives a process that dies during the transaction. */
const snapshotTtlMs = 15_000;
/** How long a call waits for its snapshot to close. The request continues afterwards. */
const closeMsMax = 500;
/** An attempt to fix a state may take this share of the time left. Optimistic runs get the rest. */
const fixShare = 0.5;
/** A read times out just before the call, so that the call fails with its error, which names the cause. */
const readShare = 0.99;

const snapshotsOf = sharedByCalls(() => new TxSnapshots());

/** A client in one keyspace. */
export interface TxClient {
  readonly space: Space;
  /** Reads whole keys without a codec, so that views with different codecs share the reads. */
  readonly keysOf: (keyspace: string) => Keys<Uint8Array>;
  /** Its options name whole keys. */
  readonly snapshot: (options: SnapshotOptions) => Promise<Snapshot<Uint8Array>>;
}

/** A part of the store at one instant during the call. */
type FixedState =
  /** The `reserved` keys were read separately, so a run that uses them is validated. */
  | { readonly kind: "keys" | "reserved"; readonly values: ReadonlyMap<string, Stored | null | undefined> }
  | {
      readonly kind: "snapshot";
      readonly id: string;
      readonly share: SnapshotShare;
      readonly keyspaces: readonly string[];
      readonly bounds: Bounds;
    };

/** The reads of one run. They come from a fixed state if it covers them, otherwise from the current one. */
export class RunReads {
  /** All reads so far came from the fixed state, so they are consistent whatever has been written since. */
  isFixed: boolean;
  /** A read failed because the snapshot has ended. The callback must not be judged by that. */
  isSnapshotGone = false;
  /** The number of keys that the run has requested. */
  gets = 0;
  readonly #client: TxClient;
  readonly #deadline: Deadline;
  readonly #state: FixedState | undefined;

  constructor(client: TxClient, deadline: Deadline, state: FixedState | undefined) {
    this.#client = client;
    this.#deadline = deadline;
    this.#state = state;
    this.isFixed = state !== undefined && state.kind !== "reserved";
  }

  async get(at: Located): Promise<Stored | null> {
    this.gets += 1;
    const known = this.#state?.kind === "snapshot" ? undefined : this.#state?.values.get(idOf(at));
    if (known !== undefined) return known;
    const { keyspace, key } = at;
    const given = this.#optionsFor(keyspace, () => boundsOf({ key }));
    // Lets the reads that the callback starts together be counted. A run with several is validated, so its
    // reads need no ReadIndex, and no result depends on the clocks of the leader's lease (R67).
    await undefined;
    const options: Read = this.gets > 1 ? { consistency: "leader", ...given } : given;
    return await this.#client.keysOf(keyspace).get(key, options).catch(this.#fail);
  }

  /** @returns at most `limit` rows, and the cursor for the following ones unless the range has ended */
  async page(
    { keyspace, ...range }: KeyspaceRange,
    page: { readonly reverse: boolean; readonly limit: number; readonly cursor: string | undefined },
  ): Promise<{ readonly rows: readonly Entry<Uint8Array>[]; readonly cursor: string | undefined }> {
    const selected = range.end.length > 0 ? range : { start: range.start };
    const options = { ...this.#optionsFor(keyspace, () => range), ...page };
    try {
      for await (const { entries, cursor } of this.#client.keysOf(keyspace).scan(selected, options).pages()) {
        return { rows: entries, cursor: cursor ?? undefined };
      }
    } catch (error) {
      this.#fail(error);
    }
    return { rows: [], cursor: undefined };
  }

  #optionsFor(keyspace: string, rangeOf: () => Bounds): Read {
    const state = this.#state;
    const call = this.#deadline.call(readShare);
    if (state?.kind === "snapshot" && state.keyspaces.includes(keyspace) && covers(state.bounds, rangeOf()))
      return { ...call, consistency: { snapshot: state.id } };
    this.isFixed = false;
    return call;
  }

  readonly #fail = (error: unknown): never => {
    this.isSnapshotGone ||= KvorumError.is(error, "snapshot_gone");
    throw error;
  };
}

/**
 * Chooses what the runs of one transaction read. A run that reads many keys beside writers almost never
 * passes its validation. If it writes nothing, it is therefore repeated on a fixed state, and is serialized
 * at that state's instant (R67). A run that writes is validated wherever its reads came from.
 */
export class TxReads {
  readonly #client: TxClient;
  readonly #deadline: Deadline;
  #state: FixedState | undefined;
  /** What the runs without writes have read. */
  readonly #keys = new Map<string, Located>();
  readonly #ranges: KeyspaceRange[] = [];
  #conflicts = 0;
  #hadSnapshot = false;
  readonly #snapshots: TxSnapshots;
  /** The snapshots up to this request are older than the call, or have failed it. */
  #lastUnfit: number;

  constructor(client: TxClient, deadline: Deadline) {
    this.#client = client;
    this.#deadline = deadline;
    this.#snapshots = snapshotsOf(client.space.caller);
    this.#lastUnfit = this.#snapshots.requests;
  }

  begin(): RunReads {
    return new RunReads(this.#client, this.#deadline, this.#state);
  }

  /**
   * Fixes a state after a run without writes has failed. A snapshot pauses the writes of its shards, so it is
   * the last resort: after two conflicts, or for more reads than one transaction can validate.
   * @returns false if the next run has to be optimistic
   */
  async fix({ keys, ranges }: ReadSet, isTooLarge: boolean): Promise<boolean> {
    await this.release();
    for (const key of keys) this.#keys.set(idOf(key), key);
    this.#ranges.push(...ranges);
    this.#conflicts += 1;
    const isFetchable = !isTooLarge && ranges.length === 0 && this.#keys.size <= operationsMax;
    if (isTooLarge || this.#conflicts > 1) this.#state = await this.#openSnapshot();
    if (isFetchable) this.#state ??= await this.#fetchKeys().catch(unavailable);
    return this.#state !== undefined;
  }

  /** Lets the next run use the values that came with its reservation. */
  setReserved(keys: readonly Located[], items: readonly (Item | null)[]): void {
    this.#state = { kind: "reserved", values: valuesOf(keys, items) };
  }

  /** Lets later runs read the current state. Never throws. */
  async release(): Promise<void> {
    const state = this.#state;
    this.#state = undefined;
    if (state?.kind !== "snapshot") return;
    const closed = state.share.leave();
    const waitMs = Math.max(0, Math.min(closeMsMax, this.#deadline.leftMs));
    await atMost(this.#client.space.caller.seams, waitMs, undefined, () => closed);
  }

  async #fetchKeys(): Promise<FixedState> {
    const { space } = this.#client;
    const gets = [...this.#keys.values()].map(({ keyspace, key }) =>
      located(space, keyspace, op.get(key, bytes)),
    );
    const { results } = await sendTransaction(space, { then: gets }, false, this.#deadline.call(fixShare));
    return { kind: "keys", values: valuesOf([...this.#keys.values()], results) };
  }

  /**
   * The first snapshot covers the common prefix of the reads, which may involve fewer shards. If a run reads
   * beyond it, the next covers the whole view, provided that the token allows this.
   */
  async #openSnapshot(): Promise<FixedState | undefined> {
    const keys = [...this.#keys.values()];
    const keyspaces = [...new Set([...keys, ...this.#ranges].map(({ keyspace }) => keyspace))];
    const common = commonPrefix([...keys.map(({ key }) => boundsOf({ key })), ...this.#ranges]);
    const scope = toBytes(this.#client.space.scope);
    const isWider = this.#hadSnapshot && common.length > scope.length;
    const whole = isWider ? await this.#join(keyspaces, scope) : undefined;
    return whole ?? this.#join(keyspaces, common);
  }

  async #join(keyspaces: readonly string[], prefix: Uint8Array): Promise<FixedState | undefined> {
    const { signal, ...call } = this.#deadline.call(fixShare);
    const { space, snapshot } = this.#client;
    // The request may serve other calls too, so this call's signal ends only its wait.
    const share = this.#snapshots.join(JSON.stringify([keyspaces, textOf(prefix)]), this.#lastUnfit, () =>
      snapshot({ ...call, keyspaces, prefix, ttl: snapshotTtlMs }),
    );
    this.#lastUnfit = share.request;
    try {
      const { id } = await within(
        space.caller.seams,
        space.caller.timeoutMs(call),
        signal,
        () => share.opened,
      );
      this.#hadSnapshot = true;
      return { kind: "snapshot", id, share, keyspaces, bounds: boundsOf({ prefix }) };
    } catch (error) {
      void share.leave();
      return error === timedOut ? undefined : unavailable(error);
    }
  }
}

/** @returns null for a key that is absent, and undefined for one that has no item */
function valuesOf(
  keys: readonly Located[],
  items: readonly (Item | null)[],
): Map<string, Stored | null | undefined> {
  const storedIn = (item?: Item | null) => (item ? (item.value === null ? null : storedOf(item)) : undefined);
  return new Map(keys.map((key, i) => [idOf(key), storedIn(items[i])]));
}

/** The server may be out of snapshots, or deny the token. The reads themselves may still work. */
function unavailable(error: unknown): undefined {
  if (!KvorumError.is(error)) throw error;
  return undefined;
}

function covers(outer: Bounds, { start, end }: Bounds): boolean {
  const endsInside = outer.end.length === 0 || (end.length > 0 && compare(end, outer.end) <= 0);
  return endsInside && compare(start, outer.start) >= 0;
}

function commonPrefix(ranges: readonly Bounds[]): Uint8Array {
  let prefix = ranges[0]?.start.subarray(0, prefixBytesMax) ?? toBytes("");
  for (const range of ranges) while (!covers(boundsOf({ prefix }), range)) prefix = prefix.subarray(0, -1);
  return prefix;
}
