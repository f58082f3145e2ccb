import { placementGroup, type ScrubReply, type ScrubRequest } from "#proto";
import type { ScrubMark } from "#raft/host";
import { type Cancel, invariant } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import { encodeCommand } from "../state/commands.ts";
import { CacheDrops } from "./cache-drops.ts";
import { ReplicaHasher } from "./hasher.ts";

/** How long a poll waits for the result. */
const pollMs = 500;
/** A check that is not polled for this long has lost its placement leader. */
const idleMsMax = 5_000;
const markWaitMsMax = 5_000;
/**
 * The time limit of a check, because its cursors pin the files that compactions replace. After half of it,
 * the check reads at the pace of an urgent one.
 */
const readMsMax = 3_600_000;

type Respond = (reply: ScrubReply) => void;

type Stage =
  | { readonly kind: "dropping" }
  | { readonly kind: "waiting" }
  | { readonly kind: "reading"; readonly hasher: ReplicaHasher }
  | Extract<ScrubReply, { kind: "done" | "failed" }>;

interface Check {
  readonly request: ScrubRequest;
  readonly startMs: number;
  stage: Stage;
}

/**
 * This node's part in a check, of which it has at most one. Only a prepared replica reads its rows at a mark,
 * so a log that is applied late or again causes no work.
 */
export class LocalCheck {
  readonly #parts: PlacementDependencies;
  readonly #drops: CacheDrops;
  #check: Check | undefined;
  #poll: Respond | undefined;
  /** Cancels the timeout of the waiting poll, or the idle timeout if there is none. */
  #cancel: Cancel = () => {};

  constructor(parts: PlacementDependencies) {
    this.#parts = parts;
    this.#drops = new CacheDrops(parts.engine.caches, parts.clock);
  }

  serve(request: ScrubRequest, respond: Respond): void {
    const { clock, host } = this.#parts;
    const { step, group, replicaId } = request;
    if (host().view(group)?.replica !== replicaId) return respond(failed("does not have the replica"));
    if (step === "prepare") return this.#prepare(request, respond);
    const check = this.#check;
    if (check?.request.check !== request.check) return respond(failed("was interrupted"));
    this.#poll = respond;
    const { kind } = check.stage;
    const elapsedMs = clock.nowMs() - check.startMs;
    if (kind === "done" || kind === "failed") return this.#respond(check);
    if (kind === "waiting" && elapsedMs > markWaitMsMax) return this.#enter(check, failed("lags behind"));
    if (elapsedMs > readMsMax) return this.#enter(check, failed("did not read the replica within an hour"));
    this.#after(pollMs, () => this.#respond(check));
    if (step === "mark") this.#proposeMark(check);
  }

  /** A cursor reads its first blocks when it opens, so the caches are emptied before the mark. */
  #prepare(request: ScrubRequest, respond: Respond): void {
    this.close();
    const check: Check = { request, startMs: this.#parts.clock.nowMs(), stage: { kind: "dropping" } };
    this.#check = check;
    this.#poll = respond;
    this.#after(pollMs, () => this.#respond(check));
    const onFresh = (): void => this.#enter(check, { kind: "waiting" });
    if (request.cacheAgeMsMax === undefined) onFresh();
    else this.#drops.ensure(request.cacheAgeMsMax, onFresh);
  }

  /** Must be called while the mark is applied. */
  onMark(mark: ScrubMark): void {
    const check = this.#check;
    if (check?.request.check !== mark.check || check.request.group !== mark.group) return;
    if (check.stage.kind !== "waiting") return;
    const { engine, clock, logger } = this.#parts;
    const { index, version } = mark;
    const hasher = new ReplicaHasher(mark, {
      engine,
      clock,
      isUrgent: () => check.request.isUrgent || clock.nowMs() - check.startMs > readMsMax / 2,
      done: (result) => {
        if (!(result instanceof Error))
          return this.#enter(check, { kind: "done", index, version, digests: result });
        // The store reports damage itself. No other error of this read affects the replica's work.
        logger.error({ err: result, group: mark.group }, "a scrub cannot read a replica");
        this.#enter(check, { ...failed(`cannot read the replica: ${result.message}`), isUnreadable: true });
      },
    });
    check.stage = { kind: "reading", hasher };
  }

  close(): void {
    this.#cancel();
    if (this.#check?.stage.kind === "reading") this.#check.stage.hasher.close();
    this.#check = undefined;
    this.#poll = undefined;
  }

  #proposeMark(check: Check): void {
    const { host, orders } = this.#parts;
    const { group, check: id } = check.request;
    const done = (): void => {
      if (check.stage.kind === "waiting") this.#enter(check, failed("could not commit an entry"));
    };
    if (group === placementGroup)
      host().propose(group, encodeCommand({ name: "scrub.mark", check: id }), done);
    else orders.markScrub(group, id, done);
  }

  #enter(check: Check, stage: Stage): void {
    if (this.#check !== check) return;
    invariant(
      stage.kind !== "done" || check.stage.kind === "reading",
      "digests come only from a hasher that is open, and so has read every row (R106)",
    );
    if (check.stage.kind === "reading") check.stage.hasher.close();
    check.stage = stage;
    this.#respond(check);
  }

  #respond(check: Check): void {
    const poll = this.#poll;
    this.#poll = undefined;
    this.#after(idleMsMax, () => this.close());
    poll?.(this.#replyOf(check));
  }

  #replyOf({ stage, request }: Check): ScrubReply {
    if (stage.kind === "dropping") return { kind: "reading", bytes: 0 };
    if (stage.kind === "reading") return { kind: "reading", bytes: stage.hasher.readBytes };
    if (stage.kind !== "waiting") return stage;
    return { kind: "waiting", isLeader: this.#parts.host().view(request.group)?.role === "leader" };
  }

  #after(delayMs: number, run: () => void): void {
    this.#cancel();
    this.#cancel = this.#parts.clock.after(delayMs, run);
  }
}

function failed(reason: string): Extract<ScrubReply, { kind: "failed" }> {
  return { kind: "failed", reason };
}
