import { groupOfRow, metaTags, prefixEnd } from "#proto";
import { routerSessionsRange } from "#shard";
import type { Batch, Family, Range, RangeCursor, Rows, ScanOptions } from "#storage";
import { EngineWrapper } from "#storage";
import { withoutLineageCheck } from "#transport/testing/forgery";
import { RecordedBatch } from "../probes/engine-probe.ts";
import {
  all,
  using,
  withDivergentLogs,
  withFailingDisks,
  withLostDisk,
  withPowerLosses,
  withRestarts,
  withSmallAppends,
  withSnapshots,
} from "./biased-plans.ts";
import type { Mutant } from "./mutant.ts";

/** Tags of the host's rows in the `raft` family. The tag follows the 8-byte group id. */
const hardStateTag = 1;
const entryTag = 2;

class ForgetsVote extends EngineWrapper {
  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const value = super.get(family, key);
    if (family !== "raft" || key[8] !== hardStateTag || value === undefined) return value;
    // The vote follows the format byte and the term.
    return Buffer.from(value).fill(0, 9, 17);
  }
}

class AcksEarly extends EngineWrapper {
  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    super.write(batch, options, () => {});
    done();
  }
}

class SkipsSyncs extends EngineWrapper {
  override write(batch: Batch, _options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    super.write(batch, { sync: false }, done);
  }
}

class IgnoresErrors extends EngineWrapper {
  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    super.write(batch, options, () => done());
  }
}

interface Row {
  readonly family: Family;
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** Replaces the rows of each batch. */
abstract class Rewrites extends EngineWrapper {
  protected abstract rewrite(rows: readonly Row[]): readonly Row[];

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    if (!(batch instanceof RecordedBatch)) {
      super.write(batch, options, done);
      return;
    }
    const rows = batch.keys.map((key, i) => ({
      family: batch.families[i] ?? "meta",
      key,
      value: batch.values[i],
    }));
    const rewritten = this.inner.batch();
    for (const { family, key, value } of this.rewrite(rows)) {
      if (value === undefined) rewritten.delete(family, key);
      else rewritten.put(family, key, value);
    }
    super.write(rewritten, options, done);
  }
}

class KeepsCutSuffix extends Rewrites {
  protected override rewrite(rows: readonly Row[]): readonly Row[] {
    const isEntry = (row: Row): boolean => row.family === "raft" && row.key[8] === entryTag;
    const puts = rows.filter((row) => isEntry(row) && row.value !== undefined);
    const isCut = (row: Row): boolean =>
      isEntry(row) &&
      row.value === undefined &&
      puts.some((put) => sameGroup(put.key, row.key) && Buffer.compare(put.key, row.key) < 0);
    return rows.filter((row) => !isCut(row));
  }
}

function sameGroup(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a.subarray(0, 8), b.subarray(0, 8)) === 0;
}

/** Writes the applied index of a batch of data with the next batch. */
class DefersAppliedIndex extends Rewrites {
  #deferred: readonly Row[] = [];

  protected override rewrite(rows: readonly Row[]): readonly Row[] {
    const isApplied = (row: Row): boolean => row.family === "meta" && row.key[0] === metaTags.hostApplied;
    const earlier = this.#deferred;
    this.#deferred = rows.some(({ family }) => family === "data") ? rows.filter(isApplied) : [];
    return [...earlier, ...rows.filter((row) => !this.#deferred.includes(row))];
  }
}

class ForgetsApplied extends EngineWrapper {
  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const value = super.get(family, key);
    if (family !== "meta" || key[0] !== metaTags.hostApplied || value === undefined) return value;
    const earlier = Buffer.from(value);
    // The index follows the format byte. Runs are short, so its low 32 bits suffice.
    const index = earlier.readUInt32LE(1);
    earlier.writeUInt32LE(index - 1, 1);
    const entry = Buffer.concat([key.subarray(1, 9), Buffer.of(entryTag), Buffer.alloc(8)]);
    entry.writeBigUInt64BE(BigInt(index), 9);
    // Rewind only if the last applied entry is still in the log.
    return super.get("raft", entry) === undefined ? value : earlier;
  }
}

class DropsKey extends EngineWrapper {
  override cursor(ranges: readonly Range[]): RangeCursor {
    const inner = super.cursor(ranges);
    let dropped = false;
    return {
      next: (limit, maxBytes, done) =>
        inner.next(limit, maxBytes, (page) => {
          if (dropped || page === "end" || page instanceof Error || page.family !== "data") return done(page);
          dropped = true;
          done({ family: page.family, rows: page.rows.slice(2) });
        }),
      close: () => inner.close(),
    };
  }
}

class ForgetsSessions extends EngineWrapper {
  override scan(range: Range, options: ScanOptions): Rows {
    const { family, start } = range;
    const isOfAttempts =
      family === "meta" &&
      start[0] === metaTags.shardState &&
      Buffer.compare(start, routerSessionsRange(groupOfRow(start)).start) === 0;
    return isOfAttempts ? { rows: [], finished: true } : super.scan(range, options);
  }
}

/** The length of the keyspace id that prefixes a data row's key. */
const keyspaceBytes = 4;

class CopiesKeyspace extends EngineWrapper {
  override cursor(ranges: readonly Range[]): RangeCursor {
    return super.cursor(
      ranges.map((range) => {
        if (range.family !== "data") return range;
        const start = range.start.slice(0, keyspaceBytes);
        const end = prefixEnd(start);
        return { family: range.family, start, ...(end === undefined ? {} : { end }) };
      }),
    );
  }
}

export const storageMutants: readonly Mutant[] = [
  {
    name: "vote-forgotten-on-restart",
    about: "a restart loses the vote, so a replica may vote twice in a term",
    plan: withPowerLosses,
    engine: (engine, { start }) => (start > 1 ? new ForgetsVote(engine) : engine),
  },
  {
    name: "append-acknowledged-before-sync",
    about: "R2: a write is reported as durable before its sync completes",
    engine: (engine) => new AcksEarly(engine),
  },
  {
    name: "sync-skipped",
    about: "R2: a write that requires a sync is not synced",
    engine: (engine) => new SkipsSyncs(engine),
  },
  {
    name: "write-error-ignored",
    about: "R8: a node continues after a failed write",
    plan: withFailingDisks,
    engine: (engine) => new IgnoresErrors(engine),
  },
  {
    name: "lost-truncation",
    about: "R3: entries that a new leader has truncated stay on disk",
    plan: all(withDivergentLogs, withSmallAppends),
    engine: (engine) => new KeepsCutSuffix(engine),
  },
  {
    name: "applied-index-apart-from-its-rows",
    about: "the applied index and its rows are written in two batches, and a crash may separate them",
    plan: withPowerLosses,
    engine: (engine) => new DefersAppliedIndex(engine),
  },
  {
    name: "duplicate-apply-after-restart",
    about: "the last applied entry is applied again after a restart",
    plan: withPowerLosses,
    engine: (engine, { start }) => (start > 1 ? new ForgetsApplied(engine) : engine),
  },
  {
    name: "snapshot-drops-a-key",
    about: "R4: a snapshot lacks one row of data",
    plan: withSnapshots(0),
    engine: (engine) => new DropsKey(engine),
  },
  {
    name: "snapshot-of-the-whole-keyspace",
    about: "a snapshot includes rows of other shards, so its target rejects it and never catches up",
    stalls: "replicas catch up",
    plan: all(withSnapshots(0), using({ shards: 2 })),
    engine: (engine) => new CopiesKeyspace(engine),
  },
  {
    name: "dedup-forgotten-on-restart",
    about: "R23: a restart loses the deduplication sessions",
    plan: withRestarts,
    engine: (engine, { start }) => (start > 1 ? new ForgetsSessions(engine) : engine),
  },
  {
    name: "wiped-node-votes-again",
    about: "R1: a node that lost its disk returns with its old identity",
    plan: withLostDisk(false),
    keepsIdentityWhenWiped: true,
    // Otherwise the lineage check rejects the node, because its disk lacks the history.
    wire: withoutLineageCheck,
  },
];
