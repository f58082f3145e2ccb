/** The compression of an archive's objects. @module */
import { promisify } from "node:util";
import { constants, gzip, gzipSync } from "node:zlib";

/** Produces gzip. It is injected, because work on another thread does not follow a virtual clock (R37). */
export type Compress = (bytes: Uint8Array) => Uint8Array | Promise<Uint8Array>;

const level = 1;
/** Each chunk of output needs a turn of the event loop, so they are large. */
const chunkSize = 2 ** 19;
/** A sample exceeds gzip's window of 32 KiB, so that it shows the distant matches too. */
const sampleBytes = 48 * 1_024;
/** The positions of the samples within an object. */
const sampleOffsets = [0.1, 0.5, 0.9];
/** In a smaller object, the samples would cost too much of what they can save. */
const sampledBytesMin = 2 ** 20;
/** Huffman codes alone reduce random bytes in base64 to three quarters. */
const unmatchedRatioMin = 0.74;

export function gzipNow(bytes: Uint8Array): Uint8Array {
  return gzipSync(bytes, { level });
}

/**
 * Omits the search for matches if samples have none, as in compressed or encrypted values. That search would
 * take two thirds of the time, and would save less than 1 % of the result.
 */
export async function gzipInThreadPool(bytes: Uint8Array): Promise<Uint8Array> {
  const strategy = (await lacksMatches(bytes)) ? constants.Z_HUFFMAN_ONLY : constants.Z_DEFAULT_STRATEGY;
  return await promisify(gzip)(bytes, { level, chunkSize, strategy });
}

async function lacksMatches(bytes: Uint8Array): Promise<boolean> {
  if (bytes.length < sampledBytesMin) return false;
  for (const offset of sampleOffsets) {
    const start = Math.floor(offset * bytes.length);
    const sample = bytes.subarray(start, start + sampleBytes);
    const compressed = await promisify(gzip)(sample, { level, chunkSize: sampleBytes });
    if (compressed.length < unmatchedRatioMin * sample.length) return false;
  }
  return true;
}
