import { inRange } from "#proto";
import type { Batch, Engine } from "#storage";
import { blockOf, recordsOf } from "./log-blocks.ts";
import type { KeyRange } from "./owned-rows.ts";
import { allRows } from "./ranges.ts";
import { VersionLog } from "./version-log.ts";

/**
 * Deletes the logged versions of keys outside a stopped shard. A recovery may narrow a shard without a
 * division, and no purge of those keys would reach its log (R142).
 * @param batch - the one that narrows the shard, because a shard that keeps its range needs all its versions
 * @throws ProtocolError
 */
export function dropForeignVersions(engine: Engine, batch: Batch, shard: KeyRange): void {
  for (const section of new VersionLog().load(engine, shard).sections) {
    const narrow = (row: Uint8Array | undefined, block: Uint8Array): void => {
      const own = blockOf(recordsOf(block).filter(({ key }) => inRange(key, shard.start, shard.end)));
      if (own.length < block.length) section.rewrite(batch, row, own);
    };
    for (const [row, block] of allRows(engine, section.blocks())) narrow(row, block);
    narrow(undefined, section.copyOpenBlock());
    section.checkpoint(batch);
  }
}
