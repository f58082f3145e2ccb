import { appendFoundRow, type ReadRequest, readReadRequest, type ShardDescriptor } from "#proto";
import { missed } from "#storage";
import { getUs } from "../../stats/work.ts";
import { readKey } from "../../store/user-rows.ts";
import { keyFootprint } from "../../transactions/footprint.ts";
import { type PendingRead, ReadHandler } from "./read-handler.ts";

/** Smaller rows are too cheap to count against the throttle. */
const largeBytesMin = 64 * 1024;

/** Serves reads of one key. */
export class GetHandler extends ReadHandler<ReadRequest> {
  protected override readonly kind = "get";

  protected override parse(message: Uint8Array, start: number, end: number): ReadRequest {
    return readReadRequest(message, start, end);
  }

  protected override keyOf({ key }: ReadRequest): Uint8Array {
    return key;
  }

  protected override serve(
    read: PendingRead<ReadRequest>,
    _descriptor: ShardDescriptor,
    stalenessMs: number | undefined,
  ): void {
    const { request, shard, responder, number } = read;
    const { keyspace, key } = request;
    const hasLocks = shard.machine.transactions.locks.size > 0;
    if (hasLocks && this.waitsForLocks(read, keyFootprint(key, "read"), stalenessMs)) return;
    const { rows, watermarkMs, clockMicros } = this.stateOf(read);
    const missesBefore = this.engine.caches.readMisses;
    const stored = this.readOrFetch(read, stalenessMs, () => readKey(rows, keyspace, key, watermarkMs));
    if (stored === missed) return;
    const { row, expiresMs, bytesRead } = stored;
    if (bytesRead > largeBytesMin) this.throttle.spend(bytesRead);
    if (this.divertsForExpiry(read, expiresMs, stalenessMs)) return;
    this.countRead(read, missesBefore, getUs(bytesRead));
    shard.load.sample.add(key);
    const found = { clockMicros, stalenessMs, row };
    responder.respond(number, found, appendFoundRow, row?.length);
  }
}
