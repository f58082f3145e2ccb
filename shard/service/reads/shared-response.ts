import { type Address, appendScanResponses, type BootId, type ByteWriter } from "#proto";
import { invariant } from "#runtime";
import type { Responder } from "#transport";

/** Collects the responses of the shards that share one scan request, and sends them after the last. */
export class SharedResponse implements Responder {
  readonly address: Address;
  readonly boot: BootId;
  readonly #caller: Responder;
  readonly #number: number;
  readonly #responses: ((to: ByteWriter) => void)[] = [];
  #missing: number;
  #bytes = 0;

  constructor(caller: Responder, number: number, shards: number) {
    this.address = caller.address;
    this.boot = caller.boot;
    this.#caller = caller;
    this.#number = number;
    this.#missing = shards;
  }

  /** @param index - the shard's position in the request */
  respond<T>(index: number, value: T, append: (to: ByteWriter, value: T) => void, bytes = 0): void {
    invariant(this.#responses[index] === undefined, "a shard responds once");
    this.#responses[index] = (to) => append(to, value);
    this.#bytes += bytes;
    this.#missing -= 1;
    if (this.#missing > 0) return;
    this.#caller.respond(this.#number, this.#responses, appendScanResponses, this.#bytes);
  }
}
