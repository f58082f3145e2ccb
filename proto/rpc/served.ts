import type { ByteWriter } from "../codec/byte-writer.ts";
import type { Codec } from "../codec/schema.ts";
import { type RejectedRead, readReadRejection } from "./kv.ts";

/** The first byte of a response that is no rejection. The encoded record follows it. */
const served = 1;

/** The codec of a shard's response, which is either a record or a rejection in the format of a read's. */
export interface ServedCodec<T> {
  readonly append: (to: ByteWriter, response: T) => void;
  /** @throws ProtocolError */
  readonly read: (message: Uint8Array, start: number, end: number) => T | RejectedRead;
}

export function servedCodecOf<T>({ encode, decode }: Codec<T>): ServedCodec<T> {
  return {
    append: (to, response) => {
      to.u8(served);
      to.bytes(encode(response));
    },
    read: (message, start, end) =>
      readReadRejection(message, start, end) ?? decode(message.subarray(start + 1, end)),
  };
}
