/**
 * What an adapter needs of its client besides the public methods. The client carries it, because the adapter
 * may come from another copy of this module: ESM or CommonJS, `kvorum` or `kvorum-client`.
 * @module
 */
import { ignore, type Warn } from "./arguments/check.ts";
import { handlesOf } from "./base/handles.ts";
import { writeMany } from "./keys/many.ts";
import { inOrder } from "./keys/ordered-writes.ts";
import type { Operation, OperationResult } from "./requests/operations.ts";
import { prefixed } from "./requests/prefixed.ts";
import type { Space } from "./requests/space.ts";
import { outsideTransaction } from "./transactions/outside-writes.ts";
import { textOf } from "./values/bytes.ts";
import { anyValue } from "./values/codec.ts";
import { KeyPrefix } from "./values/ranges.ts";

/** The property that holds a client's `AdapterAccess`. All copies of this module share it. */
export const adapterAccess: unique symbol = Symbol.for("kvorum.adapterAccess");

export interface AdapterAccess {
  /** Reports a harmless mistake once, as the client does. */
  readonly warn: Warn;
  /** Each write of an adapter runs in this, because its library cannot write through a `tx` (R67). */
  readonly outsideTransaction: typeof outsideTransaction;
  /**
   * Like `putMany` and `deleteMany`, for puts and deletes that each have their own options.
   * @returns the result of the last operation on each key
   */
  readonly writeAll: (
    method: string,
    operations: readonly Operation<unknown>[],
  ) => Promise<ReadonlyMap<string, OperationResult>>;
}

export function adapterAccessOf(space: Space): AdapterAccess {
  return {
    warn: space.caller.seams.warn ?? ignore,
    outsideTransaction,
    writeAll(method, operations) {
      const prefix = new KeyPrefix(space.scope);
      const writes = new Map(operations.map((own) => [textOf(own.key), prefixed(own, prefix, anyValue)]));
      const send = () => writeMany(space, method, writes, {});
      const written = outsideTransaction(() => inOrder(space, {}, { keys: [...writes.values()], send }));
      return handlesOf(space.caller).track(written);
    },
  };
}
