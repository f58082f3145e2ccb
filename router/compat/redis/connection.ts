import type { Socket } from "node:net";
import { stalledMs, unreadBytesSoftMax } from "#router/http";
import type { Permit } from "#runtime";
import { allKeys, nameOf } from "./command.ts";
import { CommandReader } from "./command-reader.ts";
import { type ConnectionOptions, RedisConnectionState } from "./connection-state.ts";
import { rejectionOf } from "./errors.ts";
import { keyCommands } from "./key-commands.ts";
import { largeCommandBytesMax } from "./large-commands.ts";
import { bytesOf, type Protocol, type Reply, ReplyWriter } from "./reply.ts";

/** Reading pauses when the commands that await replies reach this count or size. */
const waitingMax = 1_024;
const waitingBytesMax = 4 * 1024 * 1024;
/** Size limit of a command, in addition to `max_value_bytes`. */
const commandOverheadBytes = 4 * 1024 * 1024;
/** Size limit of a command from an unauthenticated client, as in Redis. */
const unauthenticatedBytesMax = 16 * 1024;
/** Pipelining is suspended while all clients together hold more bytes than this. */
const pressureBytes = unreadBytesSoftMax * 0.75;
/** A connection that holds fewer bytes does not count towards the memory limit. */
const smallBytesMax = 16 * 1024;

/** Holds the place of one command in the order of replies. */
interface Slot {
  reply: Reply | undefined;
  protocol: Protocol;
  bytes: number;
}

/**
 * One client connection. Reads commands as long as there is memory for their replies (backpressure), and
 * writes the replies in command order, batched per tick.
 */
export class Connection {
  readonly #socket: Socket;
  readonly #options: ConnectionOptions;
  readonly #state: RedisConnectionState;
  readonly #reader: CommandReader;
  readonly #slots: Slot[] = [];
  #slotBytes = 0;
  /** The byte count last reported to `unread`. */
  #reportedBytes = 0;
  /** Whether the inactivity timeout is armed. */
  #hasTimeout = false;
  /** A parsed command that cannot start yet. */
  #next: ReturnType<CommandReader["next"]>;
  /**
   * The admission of a command with more keys than a transaction. Such a command first waits for the replies
   * to earlier ones, so it has the first slot. Its permit accounts for its memory until its own reply.
   */
  #large: "queued" | Permit | undefined;
  #isReading = false;
  #isFlushing = false;
  /** The client has half-closed. The commands that it has sent are still executed. */
  #isInputEnded = false;
  /** No further commands are read, and the connection closes after the last reply. */
  #isEnding = false;

  constructor(socket: Socket, id: number, options: ConnectionOptions) {
    this.#socket = socket;
    this.#options = options;
    this.#state = new RedisConnectionState(id, socket, options, this);
    this.#reader = new CommandReader(
      () => this.#commandBytesMax,
      (name, count) => this.#admitLarge(nameOf(name), count),
    );
    socket.setNoDelay(true);
    socket.setKeepAlive(true, 300_000);
    socket.on("data", (chunk: Buffer) => {
      this.#reader.push(chunk);
      this.#read();
    });
    const read = (): void => this.#read();
    socket.on("drain", read);
    // Reads that wait for `drain` would otherwise stay in flight in their principal's account permanently.
    socket.on("close", read);
    socket.on("timeout", destroySocket);
    socket.on("end", () => {
      this.#isInputEnded = true;
      this.#read();
    });
    socket.on("error", ignoreError);
    this.#reportMemory();
  }

  /** Closes the connection at once if its stored token has ended or lost a permission (R83). */
  checkToken(): void {
    if (this.#state.client.isRevoked) this.#socket.destroy();
  }

  /** Closes the connection after the commands in flight have been replied to. */
  end(): void {
    this.#isEnding = true;
    this.#read();
  }

  /** Continues after a command has waited for its principal's account, or for other processes. */
  resume(): void {
    this.#read();
  }

  get #commandBytesMax(): number {
    if (this.#state.client.permissions === undefined) return unauthenticatedBytesMax;
    return this.#options.limits().maxValueBytes + commandOverheadBytes;
  }

  get #permit(): Permit | undefined {
    return typeof this.#large === "object" ? this.#large : undefined;
  }

  /** @returns the command's size limit, or undefined if its keys must stay in the socket for now */
  #admitLarge(name: string, keys: number): number | undefined {
    const isOnKeys = keyCommands[name]?.keys === allKeys;
    if (!isOnKeys || this.#state.client.permissions === undefined) return this.#commandBytesMax;
    if (this.#slots.length > 0) return undefined;
    if (this.#large === undefined) {
      this.#large = "queued";
      this.#options.largeCommands.admit(keys, (permit) => {
        this.#large = permit;
        this.#read();
      });
    }
    return this.#permit && largeCommandBytesMax;
  }

  #releasePermit(): void {
    const permit = this.#permit;
    if (permit === undefined) return;
    this.#large = undefined;
    permit.release();
  }

  get #mayRead(): boolean {
    const { length } = this.#slots;
    const isFull = length >= waitingMax || this.#slotBytes >= waitingBytesMax;
    // Under memory pressure each client runs one command at a time, which is better than closing connections.
    const mustWait = length > 0 && this.#options.unread.bytes > pressureBytes;
    return (
      !isFull && !mustWait && !this.#isEnding && !this.#socket.writableNeedDrain && !this.#socket.destroyed
    );
  }

  /** Parses the buffered commands, then sends them to their shards together. */
  #read(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    while (this.#mayRead && this.#readOne());
    this.#isReading = false;
    // Evaluated first, because `dispatch` can complete a command and unblock the connection.
    const isWaiting =
      this.#next !== undefined || this.#reader.isHeld || (this.#state.isBlocked && this.#reader.hasInput);
    this.#state.dispatch(!this.#socket.writableNeedDrain);
    const wantsMore = this.#mayRead && !isWaiting;
    if (wantsMore && this.#isInputEnded) this.#isEnding = true;
    if (wantsMore && !this.#isInputEnded) this.#socket.resume();
    else this.#socket.pause();
    this.#endIfDone();
    if (this.#socket.destroyed && this.#slots.length === 0) this.#releasePermit();
    this.#reportMemory();
  }

  /** Destroys the socket after the last write, or a client that keeps its side open would keep it alive. */
  #endIfDone(): void {
    if (this.#isEnding && this.#slots.length === 0) this.#socket.destroySoon();
  }

  /** @returns false if the next command is incomplete or must wait */
  #readOne(): boolean {
    if (this.#state.isBlocked) return false;
    try {
      this.#next ??= this.#reader.next();
    } catch (error) {
      this.#isEnding = true;
      this.#respond(this.#newSlot(0), rejectionOf(error));
      return false;
    }
    const command = this.#next;
    if (command === undefined || !this.#state.mayStart(command)) return false;
    this.#next = undefined;
    const name = nameOf(command.args[0]);
    // Cross-protocol attack: a web page can send an HTTP request to this port, with commands as its body
    // lines.
    if (name === "POST" || name === "HOST:") {
      this.#socket.destroy();
      return false;
    }
    const slot = this.#newSlot(command.bytes);
    this.#state.serve(command, {
      respond: (reply) => this.#respond(slot, reply),
      reserve: (more) => {
        this.#count(slot, more);
        this.#reportMemory();
      },
      isBlocking: () =>
        this.#slots
          .slice(this.#slots.indexOf(slot))
          .some(({ reply, bytes }) => reply !== undefined && bytes >= smallBytesMax),
    });
    if (this.#state.hasQuit) this.#isEnding = true;
    return true;
  }

  #newSlot(bytes: number): Slot {
    const slot = { reply: undefined, protocol: this.#state.client.protocol, bytes: 0 };
    this.#slots.push(slot);
    this.#count(slot, bytes);
    return slot;
  }

  #count(slot: Slot, bytes: number): void {
    slot.bytes += bytes;
    this.#slotBytes += bytes;
  }

  #respond(slot: Slot, reply: Reply): void {
    slot.reply = reply;
    // The reply to HELLO uses the protocol that it selected.
    if (this.#isReading) slot.protocol = this.#state.client.protocol;
    this.#count(slot, bytesOf(reply) - slot.bytes);
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    // Batch this reply with others that complete in the same tick.
    process.nextTick(() => this.#flush());
  }

  /** Writes the completed replies at the head of the queue. */
  #flush(): void {
    this.#isFlushing = false;
    const socket = this.#socket;
    const writer = new ReplyWriter();
    let count = 0;
    for (const { reply, protocol, bytes } of this.#slots) {
      if (reply === undefined) break;
      writer.write(reply, protocol);
      this.#slotBytes -= bytes;
      count += 1;
    }
    this.#slots.splice(0, count);
    if (count > 0) this.#releasePermit();
    const pieces = writer.take();
    if (socket.writable) {
      socket.cork();
      for (const piece of pieces) socket.write(piece, "latin1");
      socket.uncork();
    }
    this.#read();
  }

  #reportMemory(): void {
    const socket = this.#socket;
    const { queuedBytes } = this.#state;
    const commandBytes = Math.max(0, this.#reader.heldBytes + this.#slotBytes - (this.#permit?.size ?? 0));
    const bytes = commandBytes + queuedBytes + socket.writableLength;
    // Count the bytes only above `writableHighWaterMark`: below it, no `drain` event signals that they were
    // sent.
    const isLarge = bytes > Math.max(smallBytesMax, socket.writableHighWaterMark);
    const reported = isLarge && !socket.destroyed ? bytes : 0;
    // A client that waits for this server has not stalled.
    const isServing = (this.#slots.length > 0 || this.#large === "queued") && !socket.writableNeedDrain;
    const holdsMemory = reported > 0 || this.#permit !== undefined;
    const hasTimeout = (holdsMemory && !isServing) || this.#state.client.permissions === undefined;
    if (hasTimeout !== this.#hasTimeout) socket.setTimeout(hasTimeout ? stalledMs : 0);
    this.#hasTimeout = hasTimeout;
    if (reported === 0 && this.#reportedBytes === 0) return;
    this.#reportedBytes = reported;
    this.#options.unread.count(socket, reported, isServing);
  }
}

// All sockets share these listeners, because a closure per socket adds up over thousands of connections
// (R41).
function destroySocket(this: Socket): void {
  this.destroy();
}

function ignoreError(): void {}
