import { commandKey, commandTag, decodeWrite, latin1Of, operationTags, txnKeys } from "#proto";

/** The lowest and the highest key of a request, as strings from `latin1Of`, which sort like their bytes. */
export interface KeySpan {
  readonly first: string;
  readonly last: string;
}

const spansMax = 256;
/** At this rate the sample covers the six seconds in which load must be sustained. */
const spansPerSecond = 40;
/** A lower rate would not fill a useful sample, so quiet shards and short bursts pay nothing. */
const requestsPerSecondMin = 4;
/**
 * The multiples of this number spread evenly between 0 and 1, so no periodic workload is in step with them.
 */
const goldenFraction = (Math.sqrt(5) - 1) / 2;

/** The keys of some recent requests, for splitting a shard by load. */
export class LoadSample {
  readonly #spans: KeySpan[] = [];
  #share = 0;
  #position = 0;
  #writes = 0;

  /** The sampled keys, oldest first. */
  get keys(): readonly KeySpan[] {
    return this.#spans;
  }

  /** Sets the share of requests that are sampled from the rate of the previous second. */
  adaptTo(requestsPerSecond: number): void {
    const isQuiet = requestsPerSecond < requestsPerSecondMin;
    this.#share = isQuiet ? 0 : Math.min(1, spansPerSecond / requestsPerSecond);
  }

  /** Offers a read of the encoded keys from `one` to `other`, in either order. */
  add(one: Uint8Array, other: Uint8Array = one): void {
    if (this.#takesNext()) this.#push([latin1Of(one), latin1Of(other)]);
  }

  /** Offers a router's command. Only a sampled one is decoded. */
  addWrite(command: Uint8Array): void {
    if (!this.#takesNext()) return;
    this.#writes += 1;
    this.#push(keysUsedTogether(command, this.#writes));
  }

  #takesNext(): boolean {
    this.#position = (this.#position + goldenFraction) % 1;
    return this.#position < this.#share;
  }

  #push(keys: string[]): void {
    keys.sort();
    if (this.#spans.length === spansMax) this.#spans.shift();
    this.#spans.push({ first: keys[0] ?? "", last: keys.at(-1) ?? "" });
  }
}

/** @param rotation - chooses one operation of a batch, whose operations need not share a shard */
function keysUsedTogether(command: Uint8Array, rotation: number): string[] {
  const tag = commandTag(command);
  if (tag !== operationTags.txn && tag !== operationTags.step) return [latin1Of(commandKey(command))];
  const { txn, step } = decodeWrite(command);
  if (txn !== undefined) {
    const keys = txnKeys(txn).map(latin1Of);
    const chosen = rotation % keys.length;
    return txn.mode === "independent" ? keys.slice(chosen, chosen + 1) : keys;
  }
  const partKeys = step !== undefined && "part" in step ? txnKeys(step.part.txn) : [];
  return [commandKey(command), ...partKeys].map(latin1Of);
}
