/**
 * The framing of `POST /v1/multiplex` and of watch channels, shared by the client and the server. A frame is
 * the lengths of its head and body as two big-endian 32-bit integers, then the head in UTF-8, then the body.
 * @module
 */
import { joined } from "../../base/chunks.ts";

export const multiplexType = "application/vnd.kvorum.multiplex";
/** The most requests in one multiplexed request. */
export const framesMax = 256;

/** The two lengths that start a frame. */
const prefixBytes = 8;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export interface Frame {
  readonly head: string;
  readonly body: string | Uint8Array;
}

/** Encodes the frames into one buffer. */
export function encodeFrames(frames: readonly Frame[]): Uint8Array {
  // UTF-8 takes at most three bytes for a code unit. Most text is ASCII, so that size is only the second try.
  return encodeWithin(frames, 1) ?? (encodeWithin(frames, 3) as Uint8Array);
}

/** Encodes the frames into several buffers, without a copy of the last body if that is large. */
export function encodePieces(frames: readonly Frame[], largeBytesMin: number): readonly Uint8Array[] {
  const { head = "", body = "" } = frames.at(-1) ?? {};
  if (typeof body === "string" || body.length < largeBytesMin) return [encodeFrames(frames)];
  const start = encodeFrames([{ head, body: "" }]);
  new DataView(start.buffer).setUint32(4, body.length);
  return frames.length === 1 ? [start, body] : [encodeFrames(frames.slice(0, -1)), start, body];
}

/** @returns undefined if the text needs more than `unitBytes` for each code unit */
function encodeWithin(frames: readonly Frame[], unitBytes: number): Uint8Array | undefined {
  let size = 0;
  for (const { head, body } of frames)
    size += prefixBytes + head.length * unitBytes + body.length * (typeof body === "string" ? unitBytes : 1);
  const bytes = new Uint8Array(size);
  const view = new DataView(bytes.buffer);
  let at = 0;
  const write = (part: string | Uint8Array, lengthAt: number): boolean => {
    let { length } = part;
    if (typeof part === "string") {
      const { read, written } = encoder.encodeInto(part, bytes.subarray(at, at + length * unitBytes));
      if (read < length) return false;
      length = written;
    } else bytes.set(part, at);
    view.setUint32(lengthAt, length);
    at += length;
    return true;
  };
  for (const { head, body } of frames) {
    const start = at;
    at += prefixBytes;
    if (!write(head, start) || !write(body, start + 4)) return undefined;
  }
  return bytes.subarray(0, at);
}

/**
 * Decodes frames from chunks of any size. It allocates only for bytes that have arrived, never for an
 * announced length.
 */
export class FrameReader {
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #wantedBytes = prefixBytes;

  /** The bytes that have arrived of an incomplete frame. */
  get partialBytes(): number {
    return this.#bytes;
  }

  /** @param onFrame - `body` is a view of the input */
  push(chunk: Uint8Array, onFrame: (head: string, body: Uint8Array) => void): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#wantedBytes) return;
    const bytes = joined(this.#chunks);
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    let at = 0;
    for (;;) {
      this.#wantedBytes = prefixBytes;
      if (at + prefixBytes > bytes.length) break;
      const bodyAt = at + prefixBytes + view.getUint32(at);
      const end = bodyAt + view.getUint32(at + 4);
      this.#wantedBytes = end - at;
      if (end > bytes.length) break;
      onFrame(decoder.decode(bytes.subarray(at + prefixBytes, bodyAt)), bytes.subarray(bodyAt, end));
      at = end;
    }
    this.#bytes = bytes.length - at;
    this.#chunks = this.#bytes > 0 ? [bytes.subarray(at)] : [];
  }
}

/** The `Upgrade` protocol of a watch channel, which carries frames in both directions (ADR 72). */
export const channelProtocol = "kvorum-watches";
/**
 * The most watches on one channel. Each may have a window of unread events, so this bounds the server's
 * buffer for a connection, and what is read again if the connection is lost.
 */
export const channelWatchesMax = 32;
/** The client acknowledges the events of a watch whenever it has consumed this many bytes of them. */
export const acknowledgedBytesMin: number = 32 * 1024;
/** The size limit of a frame that a client sends on a channel. */
export const channelFrameBytesMax: number = 32 * 1024;
