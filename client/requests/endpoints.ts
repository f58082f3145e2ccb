import type { Multiplexer } from "./transport/multiplexer.ts";

/** One address of a client. */
export interface Endpoint {
  readonly url: string;
  /** Absent if calls do not share requests. */
  readonly multiplexer: Multiplexer | undefined;
}

/**
 * The addresses of a client at one time, and the one at which its calls start. Discovery replaces the whole
 * list, and a call keeps the one with which it began, so an index always means the same address.
 */
export class Endpoints {
  readonly all: readonly Endpoint[];
  readonly #preferred: number;
  readonly #hex: (bytes: number) => string;
  #first: number | undefined;

  /** @param preferred - the number of addresses at which calls may start. The rest are fallbacks. */
  constructor(all: readonly Endpoint[], preferred: number, hex: (bytes: number) => string) {
    this.all = all;
    this.#preferred = preferred;
    this.#hex = hex;
  }

  /**
   * The index of the address that last succeeded. The first is random, so that clients spread over the nodes.
   * The constructor cannot draw it, because workerd has no randomness at module scope.
   */
  get first(): number {
    this.#first ??= Number.parseInt(this.#hex(3), 16) % this.#preferred;
    return this.#first;
  }

  set first(at: number) {
    this.#first = at;
  }

  urlAt(at: number): string {
    return this.all[at]?.url ?? "";
  }

  /** Lets calls start at the next address, if they would start at this one. */
  passOver(at: number): void {
    if (at === this.#first) this.#first = (at + 1) % this.all.length;
  }
}
