import { type Address, addressOf, type BootId, nodeOf } from "#proto";
import type { Cancel, Clock, Random } from "#runtime";
import type { Engine } from "#storage";
import { type LineageCheck, Notices, type SyncPoint, type Wire } from "#transport";
import type { Member } from "../identity/identity.ts";
import { DirectoryHistory } from "./history.ts";
import { decodeLineageMessage, encodeLineageMessage, type LineageMessage } from "./messages.ts";
import { duplicateText, outdatedText, readOutdatedBy, writeOutdatedBy } from "./rejections.ts";
import type { RunPoint } from "./run-point.ts";
import { Witnesses } from "./witnesses.ts";

/** A starting process announces itself this many times, and waits one round after each. */
const announceRounds = 4;
/** Minimum time between two challenges that the packets of one peer cause. */
const challengeIntervalMs = 20;

export interface LineageCheckParts {
  readonly identity: Member;
  readonly engine: Engine;
  readonly wire: Wire;
  readonly clock: Clock;
  readonly random: Random;
}

/** How the check ends the process. */
export interface FatalHandler {
  /** Stops all activity at once. */
  readonly halt: () => void;
  /** Called after `halt`, when nothing remains to be written. */
  readonly report: (error: Error) => void;
}

/**
 * Keeps copied and rolled-back data directories out of the cluster (R1, ADR 17). Such a directory lacks votes
 * and log entries that its node has acknowledged, so a quorum that includes it can lose acknowledged writes.
 *
 * Every node records the latest sync point of each peer. It drops the packets of a peer's new process until
 * that process confirms that its directory contains the point. A process whose directory does not contain it
 * exits. Before a process serves, it announces itself, so that the peers challenge it and another process of
 * the same node can take the node id.
 */
export class NodeLineageCheck implements LineageCheck {
  readonly boot: BootId;
  /** All synced writes of the node go through it. */
  readonly history: DirectoryHistory;
  readonly #parts: LineageCheckParts;
  readonly #self: Address;
  readonly #witnesses: Witnesses;
  readonly #notices: Notices;
  #state: "announcing" | "recording" | "running" | "closed" = "announcing";
  #fatal: FatalHandler | undefined;
  #cancelRound: Cancel = () => {};
  /** Challenges to confirm as soon as this run is durable. */
  readonly #pendingConfirms = new Map<Address, RunPoint>();
  readonly #nextChallengeMs = new Map<Address, number>();
  /** Evidence found while announcing. It is acted on after the last round, when the cause is known best. */
  #outdatedBy: Address | undefined;
  #isOccupied = false;
  /** Whether any peer will detect another process of this node. */
  #hasWitness = false;

  /** @throws ProtocolError if the stored history cannot be read */
  constructor(parts: LineageCheckParts) {
    const { identity, engine, wire, clock, random } = parts;
    this.#parts = parts;
    this.boot = random.hex(6);
    this.#self = addressOf(identity.nodeId);
    this.history = new DirectoryHistory(engine, this.boot, `${identity.clusterId}/${identity.nonce}`);
    this.#witnesses = new Witnesses(engine, clock, (error) => this.#fail(error));
    this.#notices = new Notices({
      clusterName: identity.cluster,
      self: this.#self,
      wire,
      onNotice: (from, body) => this.#receive(from, body),
    });
  }

  get syncPoint(): SyncPoint {
    return this.history.latest;
  }

  /**
   * Announces this process, then records its run.
   * @param roundMs - the wait after each announcement; undefined skips the announcements
   * @param done - called once unless the check is killed first, with the reason if the node must not start
   */
  start(roundMs: number | undefined, done: (rejection?: string) => void): void {
    const { engine, identity } = this.#parts;
    this.onFatal({ halt: () => {}, report: (error) => done(error.message) });
    const witness = readOutdatedBy(engine, identity);
    if (witness !== undefined) this.#fail(new Error(outdatedText(identity, witness)));
    else if (roundMs === undefined) this.#record(done);
    else this.#announce(announceRounds, roundMs, () => this.#record(done));
  }

  onFatal(handler: FatalHandler): void {
    this.#fatal = handler;
  }

  admit(from: Address, boot: BootId, syncPoint: SyncPoint | undefined): boolean {
    const witnessed = this.#witnesses.get(from);
    if (witnessed !== undefined && witnessed.boot !== boot) {
      this.#challengeThrottled(from);
      return false;
    }
    if (syncPoint === undefined) return true;
    // Usually an overtaken packet. But a virtual machine that is reverted with its memory keeps its boot id.
    if (syncPoint.sequence < (witnessed?.sequence ?? 0)) this.#challengeThrottled(from);
    if (syncPoint.sequence <= (witnessed?.sequence ?? 0)) return true;
    if (witnessed === undefined && nodeOf(from) === undefined) return true;
    this.#hasWitness = true;
    this.#witnesses.set(from, { boot, sequence: syncPoint.sequence, check: syncPoint.check });
    return true;
  }

  /** Continues without writes, which a damaged store may reject. */
  keepInMemory(): void {
    this.#witnesses.keepInMemory();
  }

  /** Stores what is known about the peers, and closes. */
  stop(): void {
    if (this.#state !== "closed") this.#witnesses.store();
    this.kill();
  }

  /** Closes without writing or reporting anything. */
  kill(): void {
    this.#fatal = undefined;
    this.#close();
  }

  #close(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#cancelRound();
    this.#witnesses.cancel();
    this.#notices.close();
  }

  /** A round counts only if its announcement could be sent. */
  #announce(roundsLeft: number, roundMs: number, done: () => void): void {
    const { clock, identity } = this.#parts;
    if (roundsLeft === 0) {
      const text = this.#isOccupied ? duplicateText(identity) : undefined;
      if (this.#outdatedBy !== undefined) this.#failOutdated(this.#outdatedBy, text);
      else if (text !== undefined) this.#fail(new Error(text));
      else done();
      return;
    }
    const message = { kind: "announce", boot: this.boot, sequence: this.history.latest.sequence } as const;
    const isSent = this.#notices.broadcast(encodeLineageMessage(identity.clusterId, message));
    // Peers that restarted while this node was down are verified now, so that their first packets are not
    // dropped.
    for (const peer of this.#witnesses.peers()) this.#challenge(peer);
    this.#cancelRound = clock.after(roundMs, () => {
      // After a stall, the responses that wait in the socket are read first (R15).
      clock.soon(() => {
        if (this.#state === "announcing") this.#announce(isSent ? roundsLeft - 1 : roundsLeft, roundMs, done);
      });
    });
  }

  #record(done: () => void): void {
    this.#state = "recording";
    this.history.recordRun((error) => {
      if (this.#state === "closed") return;
      if (error !== undefined)
        return this.#fail(new Error(`the data directory cannot be written: ${error.message}`));
      this.#state = "running";
      for (const [peer, witnessed] of this.#pendingConfirms) this.#confirm(peer, witnessed);
      this.#pendingConfirms.clear();
      done();
    });
  }

  #receive(from: Address, body: Uint8Array): void {
    const message = decodeLineageMessage(this.#parts.identity.clusterId, body);
    if (message === undefined || this.#state === "closed" || nodeOf(from) === undefined) return;
    if (from === this.#self) this.#receiveFromOwnAddress(message);
    else if (message.kind === "announce") this.#challenge(from);
    else if (message.kind === "challenge") this.#onChallenge(from, message.witnessed);
    else if (message.kind === "confirm") this.#onConfirm(from, message.witnessed, message.latest);
  }

  #receiveFromOwnAddress(message: LineageMessage): void {
    if (message.kind === "announce" && message.boot !== this.boot) {
      // Of two copies that start together, the one with more writes wins, and then the one with the lower
      // boot id.
      const lead = this.history.latest.sequence - message.sequence;
      const wins = this.#state !== "announcing" || lead > 0 || (lead === 0 && this.boot < message.boot);
      if (wins) this.#send(this.#self, { kind: "occupied", boot: message.boot });
    } else if (message.kind === "occupied" && message.boot === this.boot) {
      if (this.#state === "announcing") this.#isOccupied = true;
      // The other process was stalled. Where peers exist, their challenges decide which of the two is
      // current.
      else if (!this.#hasWitness) this.#fail(new Error(duplicateText(this.#parts.identity)));
    }
  }

  #challengeThrottled(peer: Address): void {
    const nowMs = this.#parts.clock.nowMs();
    if (nowMs < (this.#nextChallengeMs.get(peer) ?? Number.NEGATIVE_INFINITY)) return;
    this.#nextChallengeMs.set(peer, nowMs + challengeIntervalMs);
    this.#challenge(peer);
  }

  #challenge(peer: Address): void {
    const witnessed = this.#witnesses.get(peer);
    if (witnessed !== undefined) this.#send(peer, { kind: "challenge", witnessed });
  }

  #onChallenge(from: Address, witnessed: RunPoint): void {
    if (this.history.lacks(witnessed)) {
      if (this.#state === "announcing") this.#outdatedBy ??= from;
      else this.#failOutdated(from);
    } else if (this.#state === "running") this.#confirm(from, witnessed);
    else this.#pendingConfirms.set(from, witnessed);
  }

  #confirm(peer: Address, witnessed: RunPoint): void {
    this.#hasWitness = true;
    this.#send(peer, { kind: "confirm", witnessed, latest: this.history.latest });
  }

  #onConfirm(from: Address, confirmed: RunPoint, latest: RunPoint): void {
    const witnessed = this.#witnesses.get(from);
    // If the earlier process has advanced since the challenge, the confirmation does not cover its latest
    // writes.
    if (witnessed?.boot !== confirmed.boot || witnessed.sequence !== confirmed.sequence) return;
    if (latest.boot !== witnessed.boot) this.#witnesses.set(from, latest);
  }

  #send(to: Address, message: LineageMessage): void {
    this.#notices.send(to, encodeLineageMessage(this.#parts.identity.clusterId, message));
  }

  #failOutdated(witness: Address, text: string = outdatedText(this.#parts.identity, witness)): void {
    this.#close();
    this.#fatal?.halt();
    const { engine, identity } = this.#parts;
    writeOutdatedBy(engine, identity, witness, () => this.#fatal?.report(new Error(text)));
  }

  #fail(error: Error): void {
    if (this.#state === "closed") return;
    this.#close();
    this.#fatal?.halt();
    this.#fatal?.report(error);
  }
}
