import { encodeEntry, type ShardEntry } from "../apply/entry.ts";

const stampEnd = 9;
const headerEnd = 13;

/** Encodes an entry in the format that its flags select, also one that only old logs contain. */
export function encodeAnyEntry(entry: ShardEntry): Uint8Array {
  const data = encodeEntry(entry);
  if (entry.isBounded !== true)
    return Buffer.concat([Uint8Array.of(2), data.subarray(1, stampEnd), data.subarray(headerEnd)]);
  if (entry.separatesWrites === true) return data;
  return Buffer.concat([Uint8Array.of(entry.keepsJson === true ? 4 : 3), data.subarray(1)]);
}
