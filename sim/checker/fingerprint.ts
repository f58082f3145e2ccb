import { fnv1a } from "#runtime";

/** A cheap hash that distinguishes the entries of a run: FNV-1a over the length and both ends of `bytes`. */
export function fingerprint(bytes: Uint8Array, seed = 0x811c9dc5): number {
  const head = Math.min(bytes.length, sampleBytes);
  const hash = fnv1a(bytes, 0, head, Math.imul(seed ^ bytes.length, 0x01000193));
  return fnv1a(bytes, Math.max(head, bytes.length - sampleBytes), bytes.length, hash) >>> 0;
}

const sampleBytes = 192;
