import { EngineWrapper, type Range, type RangeCursor } from "#storage";
import { noCalls, type Plan } from "../plan.ts";
import { type Mutant, patching } from "./mutant.ts";

/** Only cursors see the difference, so no check but the scrub can find it. */
class LosesRow extends EngineWrapper {
  override cursor(ranges: readonly Range[]): RangeCursor {
    const cursor = super.cursor(ranges);
    return {
      close: () => cursor.close(),
      next: (limit, maxBytes, done) =>
        cursor.next(limit, maxBytes, (page) => {
          const hasKeys = page !== "end" && "rows" in page && page.family === "data" && page.rows.length > 2;
          done(hasKeys ? { ...page, rows: page.rows.slice(2) } : page);
        }),
    };
  }
}

/** Slow syncs make the replicas apply different runs of entries in a turn. */
function withUnevenTurns(plan: Plan): Plan {
  const load = { clients: 6, thinkMsMax: 5, keys: 12, mix: { ...noCalls, put: 1 } };
  return { ...plan, ...load, isScrubbed: true, syncMsMax: 20, faultMs: 3000 };
}

export const scrubMutants: readonly Mutant[] = [
  {
    name: "replica-lacks-unread-row",
    about: "R106: one replica lacks a row, and no request notices",
    plan: (plan) => ({ ...plan, isScrubbed: true }),
    engine: (engine, { node }) => (node === "n2" ? new LosesRow(engine) : engine),
  },
  {
    name: "scrub-hashes-before-mark",
    about: "R106: a replica is hashed at the start of the mark's turn, whose index differs between nodes",
    plan: withUnevenTurns,
    machine: patching((shard) => {
      const apply = shard.apply.bind(shard);
      shard.apply = (entry, tx, takeOver) => {
        // The plan's puts scan no user rows, so this affects only the scrub.
        tx.changesIn = () => [];
        return apply(entry, tx, takeOver);
      };
    }),
  },
];
