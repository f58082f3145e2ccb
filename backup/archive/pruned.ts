import { BackupError } from "../base/errors.ts";
import { type DamageError, segmentNumberOf } from "./objects.ts";
import type { Archive } from "./reader.ts";

/**
 * Distinguishes damage from pruning. A reader works from the index that it has read, so it finds an object
 * missing that the archiver has since dropped from the index and removed (R80). The archive is then at its
 * present end.
 * @throws BackupError, which is transient, if the index no longer names the object
 */
export async function rejectIfPruned(archive: Archive, { object }: DamageError): Promise<void> {
  const before = archive.index;
  await archive.relist();
  const { startMicros, firstSegment, spans } = archive.index;
  if (startMicros <= before.startMicros) return;
  const segment = segmentNumberOf(object);
  const isInBase = spans.some(({ bases }) => bases.some(({ name }) => object.startsWith(`bases/${name}/`)));
  if (segment === undefined ? isInBase : segment >= firstSegment) return;
  const what = `${object} was pruned from ${archive.store.location} while it was being read`;
  throw new BackupError("unavailable", `${what}; if that recurs, raise the archiver's --keep`);
}
