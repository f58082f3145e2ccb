import type { Address, ByteWriter } from "#proto";
import type { RpcFailure } from "./stats.ts";

/**
 * A request under way, made and kept by who asks: one object, no closures. It hears of exactly one end, never
 * before `Rpc.send` returns; nothing more once it was forgotten.
 */
export abstract class Request {
  /** @internal 0 while it is not under way. */
  number = 0;
  /** @internal */
  to: Address = "";

  /** Writes the body, while `Rpc.send` runs. */
  abstract write(body: ByteWriter): void;
  /** A part of a stream; `answered` or `failed` ends it. */
  part(_message: Uint8Array, _start: number, _end: number): void {}
  /** The answer's body is `message` from `start` to `end`; it may pin a larger buffer. */
  abstract answered(message: Uint8Array, start: number, end: number): void;
  /** @param sent - false only when it certainly never left this process */
  abstract failed(reason: RpcFailure, sent: boolean): void;
}
