import {
  appendVersionsSlice,
  decodeVersionsRequest,
  type ShardDescriptor,
  type VersionsRequest,
} from "#proto";
import { missed } from "#storage";
import { getUs, pageUs } from "../../stats/work.ts";
import { rangeFootprint } from "../../transactions/footprint.ts";
import { VersionListing } from "../../versions/listing.ts";
import { type PendingRead, ReadHandler } from "./read-handler.ts";

/** Lists the versions of a range of keys, one slice per request. */
export class VersionsHandler extends ReadHandler<VersionsRequest> {
  protected override readonly kind = "versions";
  /** A listing reports the start of the window, and its caller decides what that means. */
  protected override readonly needsWindow = false;

  protected override parse(message: Uint8Array, start: number, end: number): VersionsRequest {
    return decodeVersionsRequest(message.subarray(start, end));
  }

  protected override keyOf({ from }: VersionsRequest): Uint8Array {
    return from.key;
  }

  protected override serve(read: PendingRead<VersionsRequest>, descriptor: ShardDescriptor): void {
    const { request, shard, responder, number } = read;
    const { machine } = shard;
    const { clockMicros } = machine;
    const { from, end, keys } = request;
    const unread = rangeFootprint({ start: from.key, end, ...(keys && { keys }) });
    if (this.waitsForLocks(read, unread, undefined)) return;
    const source = machine.versions.sourceOf(this.engine, request.keyspace);
    const listing = new VersionListing(source, request, descriptor, this.past.windowOf(machine));
    const missesBefore = this.engine.caches.readMisses;
    const result = this.readOrFetch(read, undefined, () => listing.read());
    this.throttle.spend(listing.work);
    if (result === missed) return;
    this.countRead(read, missesBefore, getUs(0) + pageUs(listing.work));
    let bytes = 0;
    for (const { key, previous, after } of result.versions)
      bytes += key.length + (previous?.length ?? 0) + (after?.length ?? 0);
    responder.respond(number, { clockMicros, result }, appendVersionsSlice, bytes);
  }
}
