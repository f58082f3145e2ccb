import { type Authenticator, fullPermissions, type Permissions } from "#router/http";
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
  #permissions: Permissions | undefined;
  /** The authenticator's epoch in which `#permissions` was last valid. */
  #epoch: number;

  constructor(id: number, tokens: Authenticator) {
    this.id = id;
    this.#tokens = tokens;
    this.#permissions = tokens.requiresToken ? undefined : fullPermissions;
    this.#epoch = tokens.epoch;
  }

  /** @throws Problem unauthenticated, unavailable; the client then keeps its permissions */
  authenticate(token: string): void {
    this.#permissions = this.#tokens.authenticate(token);
    this.#epoch = this.#tokens.epoch;
  }

  /** The client's permissions; undefined if it has not authenticated, or its token has lost a permission. */
  get permissions(): Permissions | undefined {
    const { epoch } = this.#tokens;
    if (epoch !== this.#epoch) {
      this.#permissions &&= this.#tokens.refresh(this.#permissions, true);
      this.#epoch = epoch;
    }
    return this.#permissions;
  }

  /** Whether the client has a stored token that has ended or lost a permission. */
  get isRevoked(): boolean {
    return this.#permissions?.isStored === true && this.#tokens.refresh(this.#permissions) === undefined;
  }
}
