import { byFamily, type Family, type SampledRow } from "../contract/engine.ts";

/** The heap of a sample besides its key's bytes: the string's header, and its slots in a sorted map. */
const overheadBytes = 48;
/** The budget is this share of the rows' size, within its bounds: about 200 samples for a full shard. */
const budgetShare = 1 / 8192;
/** The rates aim at this share of the budget, so that thinning is rare. */
const targetShare = 3 / 4;
/** Below this share of the budget, rows are sampled at the full rate. */
const freeShare = 1 / 4;
/** This share of the target is divided equally among the partitions, and the rest by their sizes. */
const equalShare = 1 / 4;
/** The key bytes that name a partition: a keyspace, which in `meta` follows a tag. */
const prefixBytes: Readonly<Record<Family, number>> = { raft: 0, data: 4, history: 0, meta: 5 };
/** Per family. Prefixes that are equal modulo this prime share a partition. */
const partitionsMax = 4093;

/** The bounds of the samples' heap. */
export interface SampleLimits {
  readonly bytesMin: number;
  readonly bytesMax: number;
}

interface Partition {
  samples: number;
  /** The heap that the partition would need for one sample per byte of its rows. */
  demand: number;
}

/**
 * Divides the heap of the size samples among partitions of the keys, so that a small keyspace keeps its
 * samples beside a large one (ADR 84). The rates follow from the current samples alone, so they are not
 * stored, and they rise again when the data shrinks.
 */
export class SampleBudget {
  readonly #limits: SampleLimits;
  readonly #partitions = byFamily(() => new Map<number, Partition>());
  #partitionCount = 0;
  #demand = 0;
  #rowBytes = 0;
  #usedBytes = 0;

  constructor(limits: SampleLimits) {
    this.#limits = limits;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  get limitBytes(): number {
    const { bytesMin, bytesMax } = this.#limits;
    return Math.min(bytesMax, Math.max(bytesMin, this.#rowBytes * budgetShare));
  }

  /** @param sign - 1 for an added sample, and -1 for a removed one */
  count(family: Family, key: string, { bytes, oneIn }: SampledRow, sign: 1 | -1): void {
    const partitions = this.#partitions[family];
    const id = partitionOf(family, key);
    const partition = partitions.get(id) ?? { samples: 0, demand: 0 };
    const heapBytes = sign * (key.length + overheadBytes);
    const demand = heapBytes * bytes * oneIn;
    partition.samples += sign;
    partition.demand += demand;
    this.#demand += demand;
    this.#usedBytes += heapBytes;
    this.#rowBytes += sign * bytes * oneIn;
    this.#partitionCount -= partitions.size;
    if (partition.samples === 0) partitions.delete(id);
    else partitions.set(id, partition);
    this.#partitionCount += partitions.size;
  }

  /** The least size of the rows that one sample in this key's partition should represent. */
  bytesPerSample(family: Family, key: string): number {
    const { limitBytes } = this;
    if (this.#usedBytes < freeShare * limitBytes) return 0;
    const demand = this.#partitions[family].get(partitionOf(family, key))?.demand ?? 0;
    if (demand <= 0) return 0;
    const share = equalShare / this.#partitionCount + ((1 - equalShare) * demand) / this.#demand;
    return demand / (share * targetShare * limitBytes);
  }
}

function partitionOf(family: Family, key: string): number {
  const length = Math.min(key.length, prefixBytes[family]);
  let id = 0;
  for (let at = 0; at < length; at++) id = (id * 256 + key.charCodeAt(at)) % partitionsMax;
  return id;
}
