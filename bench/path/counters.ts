import { Decoder, Encoder } from "@msgpack/msgpack";
import { Core, type Input } from "#raft/core";
import { type Batch, JournaledEngine } from "#storage";

/** Totals since the counters were installed. */
export interface ProcessCounts {
  /** Raft messages that a core received, by kind. */
  readonly messages: Map<string, number>;
  /** Rows written to the engines, including deletions. */
  rows: number;
  batches: number;
  encodings: number;
  decodings: number;
  /** Byte arrays created, including views. Each is an object to allocate and collect. */
  buffers: number;
}

type Method = (this: unknown, ...parameters: unknown[]) => unknown;

/** The functions that create byte arrays, by owner. */
const allocators: readonly (readonly [object, readonly string[]])[] = [
  [Buffer, ["alloc", "allocUnsafe", "allocUnsafeSlow", "from", "concat", "of", "copyBytesFrom"]],
  [Buffer.prototype, ["subarray", "slice"]],
  [Object.getPrototypeOf(Uint8Array.prototype), ["subarray", "slice"]],
  [TextEncoder.prototype, ["encode"]],
];

/**
 * Counts calls by wrapping MessagePack, the Buffer functions and Raft's `step`. The wrappers cost time, so
 * CPU is measured without them.
 */
export class Counters {
  readonly counts: ProcessCounts = {
    messages: new Map(),
    rows: 0,
    batches: 0,
    encodings: 0,
    decodings: 0,
    buffers: 0,
  };
  readonly #undo: (() => void)[] = [];
  /** The wrapped functions call each other. Only the outermost call counts. */
  #isMaking = false;

  constructor() {
    const { counts } = this;
    this.#before(Encoder.prototype, "encode", () => {
      counts.encodings += 1;
    });
    this.#before(Decoder.prototype, "decode", () => {
      counts.decodings += 1;
    });
    this.#before(JournaledEngine.prototype, "write", (batch) => {
      counts.rows += (batch as Batch).size;
      counts.batches += 1;
    });
    this.#before(Core.prototype, "step", (input) => this.#stepped(input as Input));
    for (const [owner, names] of allocators) for (const name of names) this.#around(owner, name);
    this.#aroundConstructor();
  }

  #stepped(input: Input): void {
    if (input.kind !== "message") return;
    const { messages } = this.counts;
    const { kind } = input.message;
    messages.set(kind, (messages.get(kind) ?? 0) + 1);
  }

  #replace(owner: object, name: string, wrap: (method: Method) => Method): void {
    const own = Object.getOwnPropertyDescriptor(owner, name);
    if (own === undefined) throw new Error(`there is no ${name} to count`);
    Object.defineProperty(owner, name, { ...own, value: wrap(own.value) });
    this.#undo.push(() => void Object.defineProperty(owner, name, own));
  }

  #before(owner: object, name: string, count: (first: unknown) => void): void {
    this.#replace(
      owner,
      name,
      (method) =>
        function (this: unknown, ...parameters) {
          count(parameters[0]);
          return method.apply(this, parameters);
        },
    );
  }

  #around(owner: object, name: string): void {
    const made = <T>(make: () => T): T => this.#made(make);
    this.#replace(
      owner,
      name,
      (method) =>
        function (this: unknown, ...parameters) {
          return made(() => method.apply(this, parameters));
        },
    );
  }

  #aroundConstructor(): void {
    const original = globalThis.Uint8Array;
    globalThis.Uint8Array = new Proxy(original, {
      construct: (target, parameters, newTarget) =>
        this.#made(() => Reflect.construct(target, parameters, newTarget)),
    });
    this.#undo.push(() => {
      globalThis.Uint8Array = original;
    });
  }

  #made<T>(make: () => T): T {
    if (this.#isMaking) return make();
    this.counts.buffers += 1;
    this.#isMaking = true;
    try {
      return make();
    } finally {
      this.#isMaking = false;
    }
  }

  /** Removes the wrappers. */
  remove(): void {
    for (const undo of this.#undo.splice(0).reverse()) undo();
  }
}
