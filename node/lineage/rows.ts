import { type Address, FieldReader, metaTags } from "#proto";
import type { Range } from "#storage";
import { type RunPoint, readRunPoint } from "./run-point.ts";

const tag = metaTags.nodeLineage;
const witnessKind = 4;

/** The number of synced writes: a little-endian f64. */
export const sequenceRow: Uint8Array = Uint8Array.of(tag, 1);
/** The latest runs, oldest first: `[[boot id, first sequence], …]`. */
export const runsRow: Uint8Array = Uint8Array.of(tag, 2);
/** Present after a peer has proved that the directory is out of date: `[cluster id, that peer's address]`. */
export const outdatedRow: Uint8Array = Uint8Array.of(tag, 3);

/** The latest sync point received from a peer: `[boot id, sequence, check]`. */
export function witnessRow(peer: Address): Uint8Array {
  return Buffer.concat([Uint8Array.of(tag, witnessKind), Buffer.from(peer, "latin1")]);
}

/**
 * @returns undefined if `row` is another row of the `meta` family
 * @throws ProtocolError
 */
export function readWitnessRow(row: Uint8Array, value: Uint8Array): [Address, RunPoint] | undefined {
  if (row[0] !== tag || row[1] !== witnessKind) return undefined;
  return [
    Buffer.from(row.subarray(2)).toString("latin1"),
    readRunPoint(FieldReader.of(value, "witnessed point")),
  ];
}

export const witnessRows: Range = {
  family: "meta",
  start: Uint8Array.of(tag, witnessKind),
  end: Uint8Array.of(tag, witnessKind + 1),
};
