import { ByteReader } from "../codec/byte-reader.ts";
import type { ByteWriter } from "../codec/byte-writer.ts";
import type { NodeId } from "../ids.ts";

/** The RPC method that asks a node to forward a request to another node, which the caller cannot reach. */
export const relayMethod = 23;

/** Precedes the body of the forwarded request. */
export interface RelayHeader {
  readonly to: NodeId;
  readonly method: number;
  /** How long the caller waits for the response. */
  readonly timeoutMs: number;
}

export const relayHeaderBytes = 14;

export function appendRelayHeader(writer: ByteWriter, { to, method, timeoutMs }: RelayHeader): void {
  writer.u64(to);
  writer.u16(method);
  writer.u32(Math.max(0, Math.min(0xffff_ffff, Math.ceil(timeoutMs))));
}

/** @throws ProtocolError */
export function readRelayHeader(message: Uint8Array, start: number, end: number): RelayHeader {
  const reader = new ByteReader(message.subarray(start, end), "relayed request");
  return { to: reader.u64(1), method: reader.u16(), timeoutMs: reader.u32() };
}

/**
 * The first byte of the response. `answered` is followed by the destination's response. `refused` means that
 * the request was never forwarded, and `lost` that its outcome is unknown.
 */
export const relayStatus = { answered: 0, refused: 1, lost: 2 } as const;
