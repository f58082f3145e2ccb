import type { Address, ByteWriter } from "#proto";
import type { RpcFailure } from "./stats.ts";

/**
 * A request in flight. The caller allocates this one object and needs no closures. Exactly one of
 * `onResponse` and `onFailure` runs, never before `Rpc.send` returns, unless `Rpc.forget` cancels the request
 * first.
 */
export abstract class Request {
  /** @internal 0 while the request is not in flight. */
  id = 0;
  /** @internal */
  to: Address = "";

  get isInFlight(): boolean {
    return this.id !== 0;
  }

  /** Writes the body. Called synchronously by `Rpc.send`. */
  abstract write(body: ByteWriter): void;
  /** The response body is `message` from `start` to `end`. It may pin a larger buffer. */
  abstract onResponse(message: Uint8Array, start: number, end: number): void;
  /** @param sent - false only if the request certainly never left this process */
  abstract onFailure(reason: RpcFailure, sent: boolean): void;
}
