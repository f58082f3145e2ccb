import { inRange } from "#proto";
import type { Engine } from "#storage";
import { blockOf, recordsOf } from "./log-blocks.ts";
import type { KeyRange } from "./owned-rows.ts";
import { allRows } from "./ranges.ts";
import { VersionLog } from "./version-log.ts";

/**
 * Deletes the logged versions of keys outside a stopped shard. A recovery may narrow a shard without a
 * division, and no purge of those keys would reach its log (R142). The writes are not synced.
 * @throws ProtocolError
 */
export function dropForeignVersions(engine: Engine, shard: KeyRange): void {
  for (const section of new VersionLog().load(engine, shard).sections) {
    const narrow = (row: Uint8Array | undefined, block: Uint8Array): void => {
      const own = blockOf(recordsOf(block).filter(({ key }) => inRange(key, shard.start, shard.end)));
      if (own.length === block.length) return;
      const batch = engine.batch();
      section.rewrite(batch, row, own);
      section.checkpoint(batch);
      engine.write(batch, { sync: false }, () => {});
    };
    for (const [row, block] of allRows(engine, section.blocks())) narrow(row, block);
    narrow(undefined, section.copyOpenBlock());
  }
}
