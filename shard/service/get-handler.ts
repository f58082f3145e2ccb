import { appendFoundRow, type ReadRequest, readReadRequest, type ShardDescriptor } from "#proto";
import { readKey } from "../store/user-rows.ts";
import { type Question, ReadingDoor } from "./read-handler.ts";

/** Smaller rows are too cheap to count against the throttle. */
const largeBytesMin = 64 * 1024;

/** Serves reads of one key. */
export class ReadDoor extends ReadingDoor<ReadRequest> {
  protected override parse(message: Uint8Array, start: number, end: number): ReadRequest {
    return readReadRequest(message, start, end);
  }

  protected override keyOf({ key }: ReadRequest): Uint8Array {
    return key;
  }

  protected override answer(
    question: Question<ReadRequest>,
    _descriptor: ShardDescriptor,
    stalenessMs: number | undefined,
  ): void {
    const { request, shard, asker, number } = question;
    const { keyspace, key } = request;
    const { row, expiresMs, bytesRead } = readKey(this.engine, keyspace, key, shard.machine.watermarkMs);
    if (bytesRead > largeBytesMin) this.pace.spend(bytesRead);
    if (this.divertsForExpiry(question, expiresMs, stalenessMs)) return;
    shard.load.addRead();
    shard.load.sample.note(key);
    const found = { clockMicros: shard.machine.clockMicros, stalenessMs, row };
    asker.answer(number, found, appendFoundRow, row?.length);
  }
}
