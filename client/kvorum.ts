import { type Admin, adminOf } from "./admin/admin.ts";
import { keyspaceMethod } from "./arguments/arguments.ts";
import { addChecks } from "./arguments/check.ts";
import { handlesOf } from "./base/handles.ts";
import type { Key, Lock, LockOptions, Value } from "./base/types.ts";
import { type Addresses, callerFor, type KvorumOptions, optionsOf } from "./client-options.ts";
import type { Caller } from "./requests/caller.ts";
import { type Space, spaceOf } from "./requests/space.ts";
import { anyValue } from "./values/codec.ts";
import { lockIn, View } from "./view.ts";

export type { Addresses, KvorumOptions };

/** The `Caller` of a client that `keyspace` or `clientOver` makes, by its options. */
const callers = new WeakMap<object, Caller>();

let spaceOfClient: (kv: Kvorum) => Space;

/**
 * A client of a Kvorum cluster, for Node, Bun, Deno, workerd and browsers. It connects on the first call.
 * It is the {@link View} of a whole keyspace, with methods such as `get`, `put`, `transaction` and `queue`.
 *
 * A call fails over between addresses until it succeeds or times out. Writes carry an idempotency key, so a
 * retried write is applied at most once.
 */
export class Kvorum extends View<Value> {
  readonly #space: Space;
  #admin: Admin | undefined;

  static {
    spaceOfClient = (kv) => kv.#space;
    addChecks(Kvorum.prototype, "", (kv) => kv.#space.caller, { throwing: keyspaceMethod });
  }

  /** Creates a client with the default options. */
  constructor();
  /**
   * @param options - the options, or just the addresses
   * @throws KvorumError `bad_parameter`; for an invalid address or an empty list, it is also a `TypeError`
   */
  constructor(options: Addresses | KvorumOptions);
  constructor(...args: [options?: Addresses | KvorumOptions, surplus?: unknown]) {
    // Only a missing argument selects the defaults. An undefined one is rejected (R66).
    const [options, surplus] = args.length === 0 ? [{}] : args;
    const shared = callers.get(options as object);
    const all = shared ? (options as KvorumOptions) : optionsOf(options, surplus);
    const { keyspace = "default" } = all;
    const caller = shared ?? callerFor(all);
    const space = spaceOf(caller, keyspace);
    super(space, anyValue);
    this.#space = space;
  }

  /** The admin API: nodes, shards, keyspaces and cluster settings. */
  get admin(): Admin {
    this.#admin ??= adminOf(this.#space.caller);
    return this.#admin;
  }

  /** Returns a client for another keyspace of the same cluster. */
  keyspace(name: string): Kvorum {
    const options = { keyspace: name };
    callers.set(options, this.#space.caller);
    return new Kvorum(options);
  }

  /**
   * Ends all that this client keeps open, in any keyspace: `await using kv = new Kvorum()`. It first stops
   * the workers, and waits for their running jobs and for the calls that have started. It then ends the
   * watches and live maps, and releases the locks, leases and snapshots. Afterwards, opening another throws
   * `bad_parameter`; other calls still work. A job's handler must not await it. Never throws: each of the two
   * steps waits at most 2 s for a cluster that does not respond.
   */
  close(): Promise<void> {
    const { caller } = this.#space;
    return handlesOf(caller).close(caller);
  }

  /** Calls `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Returns a client whose requests go through `caller`. It is not public: the command uses it for its own
 * retry policy and TLS files.
 */
export function clientOver(caller: Caller, keyspace: string | undefined): Kvorum {
  const options = optionsOf(keyspace === undefined ? {} : { keyspace }, undefined);
  callers.set(options, caller);
  return new Kvorum(options);
}

/** Like `Kvorum.lock`, with a key that outlasts `ttl`. It is not public, and checks no argument. */
export function lockWithGrace(kv: Kvorum, key: Key, options: LockOptions, graceMs: number): Promise<Lock> {
  return lockIn(spaceOfClient(kv), key, options, graceMs);
}
