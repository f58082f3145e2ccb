/**
 * Derives the marker of an archive that has lost it. Every segment repeats the archive's id, and the index
 * usually shows whether the archive is partial.
 * @module
 */
import { possiblyOnlyKeyspace } from "#legacy";
import type { Store } from "../base/store.ts";
import {
  asDamage,
  documentOf,
  formatVersion,
  type Marker,
  markerName,
  segmentName,
  unseal,
} from "./objects.ts";
import { findTail, segmentNumbers } from "./segments.ts";

export interface LostMarker {
  /** Undefined if the index does not show whether the archive is partial. */
  readonly marker: Marker | undefined;
  /** Describes the loss, and how the operator repairs it. */
  readonly text: string;
}

/** @returns undefined if the store has no intact segment with an index */
export async function findLostMarker(store: Store): Promise<LostMarker | undefined> {
  const id = await archiveIdOf(store);
  if (id === undefined) return undefined;
  const { tail } = await findTail(store, id);
  if (tail === undefined) return undefined;
  const { configuration, spans } = tail.index;
  const marker: Marker = { archive: formatVersion, id, keyspace: configuration?.only };
  const text = `${markerName} is missing: create it with the content ${JSON.stringify(marker)}`;
  const keyspace = configuration === undefined ? possiblyOnlyKeyspace(spans) : undefined;
  if (keyspace === undefined) return { marker, text };
  const partial = JSON.stringify({ ...marker, keyspace });
  return { marker: undefined, text: `${text}, or ${partial} if the archive was written with --keyspace` };
}

/** The archive id in the last intact segment. */
export async function archiveIdOf(store: Store): Promise<string | undefined> {
  for await (const number of segmentNumbers(store, "descending")) {
    const name = segmentName(number);
    try {
      const { archive } = documentOf(unseal(store, name, await store.read(name)).lines[0]);
      if (typeof archive === "string") return archive;
    } catch (error) {
      asDamage(error);
    }
  }
  return undefined;
}
