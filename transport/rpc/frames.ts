import { ByteWriter, readU16, readU32 } from "#proto";
import { fnv1aText } from "#runtime";

/**
 * The layout of an RPC message, encoded by hand because every user request is a frame in one. Numbers are
 * little-endian.
 *
 * `u32 tag of the caller's boot id | frames, each: u32 request id | u16 code | u32 length | body`
 *
 * A response carries the id of its request. On the `request` channel the code is the method; on `response` it
 * is a `status`.
 */
export const tagBytes = 4;
export const frameHeaderBytes = 10;

/** Frames are added to a message up to this size. A larger frame gets its own message. */
export const messageBytesMax: number = 16 * 1024;
/** More frames than a valid message can hold. Processing stops at this limit (R40). */
export const framesMax: number = Math.ceil(messageBytesMax / frameHeaderBytes) + 1;

export const status = {
  served: 0,
  /** The peer has no handler for the method. */
  unserved: 1,
  /** The request was served, but the response was dropped because the peer's response queue was full. */
  busy: 2,
} as const;

export const frameId = (message: Uint8Array, at: number): number => readU32(message, at);
export const frameCode = (message: Uint8Array, at: number): number => readU16(message, at + 4);

/** Returns the end offset of the frame at `at`, or 0 if the frame is truncated. */
export function frameEnd(message: Uint8Array, at: number): number {
  if (message.length - at < frameHeaderBytes) return 0;
  const end = at + frameHeaderBytes + readU32(message, at + 6);
  return end <= message.length ? end : 0;
}

/** Builds an RPC message frame by frame. */
export class FrameWriter {
  readonly #tag: number;
  readonly #bytes: ByteWriter = new ByteWriter();
  /** Offset of the length field of the open frame; 0 if no frame is open. */
  #lengthAt = 0;

  constructor(tag: number) {
    this.#tag = tag;
  }

  /** Bytes written so far; 0 before the first frame. */
  get length(): number {
    return this.#bytes.length;
  }

  /** Starts a frame. Returns the writer for its body, valid until the next `begin` or `take`. */
  begin(id: number, code: number): ByteWriter {
    const bytes = this.#bytes;
    this.#end();
    if (bytes.length === 0) bytes.u32(this.#tag);
    bytes.u32(id);
    bytes.u16(code);
    this.#lengthAt = bytes.length;
    bytes.u32(0);
    return bytes;
  }

  /** Returns the finished message. The next frame starts a new one. */
  take(): Uint8Array {
    this.#end();
    return this.#bytes.take();
  }

  #end(): void {
    if (this.#lengthAt === 0) return;
    this.#bytes.setU32(this.#lengthAt, this.#bytes.length - this.#lengthAt - 4);
    this.#lengthAt = 0;
  }
}

/** A 32-bit hash of the boot id. Two processes of a node collide with a chance of one in four billion. */
export function tagOf(boot: string): number {
  return fnv1aText(boot);
}
