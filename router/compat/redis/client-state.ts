import { fullGrant, type Grant, isSameGrant, ruleOfToken, type TokenRule } from "#router/http";
import type { Protocol } from "./reply.ts";

/** The token rules, replaceable while clients are connected. */
export interface TokenStore {
  /** Undefined if authentication is disabled. */
  rules: readonly TokenRule[] | undefined;
}

/** The per-connection settings, which `RESET` discards. */
export class ClientState {
  readonly id: number;
  protocol: Protocol = 2;
  database = 0;
  name = "";
  /** Set by `READONLY`. */
  readsStale = false;
  readonly #tokens: TokenStore;
  /** The rule of the token with which the client authenticated. */
  #rule: TokenRule | undefined;
  /** The rule list in which `#rule` was last found. */
  #checkedRules: TokenStore["rules"];

  constructor(id: number, tokens: TokenStore) {
    this.id = id;
    this.#tokens = tokens;
  }

  /** @returns false if the token is unknown */
  authenticate(token: string): boolean {
    const { rules = [] } = this.#tokens;
    const rule = ruleOfToken(rules, token);
    if (rule === undefined) return false;
    this.#rule = rule;
    this.#checkedRules = rules;
    return true;
  }

  /** The client's permissions; undefined if it has not authenticated or its token was removed. */
  get grant(): Grant | undefined {
    const { rules } = this.#tokens;
    if (rules === undefined) return fullGrant;
    if (rules !== this.#checkedRules) {
      this.#rule = rules.find((rule) => isSameGrant(rule, this.#rule));
      this.#checkedRules = rules;
    }
    return this.#rule;
  }
}
