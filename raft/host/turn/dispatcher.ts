import type { Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { SnapshotDelays } from "../catch-up/snapshot-delays.ts";
import type { Group } from "../group/group.ts";
import type { Outbox } from "../io/outbox.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { SnapshotSender } from "../snapshots/send.ts";
import type { Deferral } from "./deferral.ts";

interface DispatcherParts {
  readonly clock: Clock;
  readonly outbox: Outbox;
  readonly sender: SnapshotSender;
  readonly snapshotDelays: SnapshotDelays;
  readonly quiescing: Quiescing;
  readonly deferral: Deferral;
}

/** Passes each message of a core to the outbox, to the deferral or to the sender of snapshots. */
export class Dispatcher {
  readonly #parts: DispatcherParts;

  constructor(parts: DispatcherParts) {
    this.#parts = parts;
  }

  /**
   * Sends the messages of a Ready that need no write.
   * @param ticked - a tick's heartbeats must reach every follower, so nothing is deferred
   */
  sendNow(group: Group, messages: readonly Message[], ticked: boolean): void {
    const { deferral } = this.#parts;
    const pair = ticked || messages.length < 2 ? undefined : deferral.pairOf(group);
    for (const message of messages) {
      if (pair === undefined) this.send(group, message);
      else if (message.to === pair.first) this.send(group, deferral.forFirst(group, pair, message));
      else if (!deferral.defers(group, pair, message, messages)) this.send(group, message);
    }
  }

  send(group: Group, message: Message): void {
    const node = group.members.nodeOf(message.to);
    if (node === undefined) return;
    const { snapshotDelays, sender, outbox, clock, quiescing, deferral } = this.#parts;
    if (message.kind === "snapshot") {
      if (!snapshotDelays.delays(group, node, message)) sender.begin(group, node, message);
      return;
    }
    const flag = quiescing.flagOf(group, message);
    if (flag !== "differs" && group.quiesced && isBareResponse(message)) return;
    deferral.beforeSend(node, message);
    outbox.add(node, group.group, message, flag);
    if (message.kind === "append" && (message.entries?.length ?? 0) > 0) {
      group.quiescence.noteWrite(clock.nowMs());
    }
  }
}

/** A response to a quiesce request confirms no lease or read, and the leader treats silence as consent. */
function isBareResponse({ kind, sentAtMs, context }: Message): boolean {
  return kind === "heartbeatResponse" && sentAtMs === undefined && context === undefined;
}
