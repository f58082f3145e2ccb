import { type Authenticator, fullGrant, type Grant } from "#router/http";
import type { Protocol } from "./reply.ts";

/** The per-connection settings, which `RESET` discards. */
export class ClientState {
  readonly id: number;
  protocol: Protocol = 2;
  database = 0;
  name = "";
  /** Set by `READONLY`. */
  readsStale = false;
  readonly #tokens: Authenticator;
  #grant: Grant | undefined;
  /** The authenticator's epoch in which `#grant` was last valid. */
  #epoch: number;

  constructor(id: number, tokens: Authenticator) {
    this.id = id;
    this.#tokens = tokens;
    this.#grant = tokens.requiresToken ? undefined : fullGrant;
    this.#epoch = tokens.epoch;
  }

  /** @throws Problem unauthenticated, unavailable; the client then keeps its grant */
  authenticate(token: string): void {
    this.#grant = this.#tokens.authenticate(token);
    this.#epoch = this.#tokens.epoch;
  }

  /** The client's permissions; undefined if it has not authenticated, or its token has lost a permission. */
  get grant(): Grant | undefined {
    const { epoch } = this.#tokens;
    if (epoch !== this.#epoch) {
      this.#grant &&= this.#tokens.refresh(this.#grant, true);
      this.#epoch = epoch;
    }
    return this.#grant;
  }

  /** Whether the client has a stored token that has ended or lost a permission. */
  get isRevoked(): boolean {
    return this.#grant?.isStored === true && this.#tokens.refresh(this.#grant) === undefined;
  }
}
