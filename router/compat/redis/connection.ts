import type { Socket } from "node:net";
import { stalledMs, type UnreadAnswers, unreadBytesSoftMax } from "#router/http";
import { CommandReader } from "./command-reader.ts";
import { refusalOf } from "./errors.ts";
import { type Protocol, type Reply, ReplyWriter } from "./reply.ts";
import { nameOf, Session, type SessionOptions } from "./session.ts";

/** So many commands may wait for their replies before more are read, and so many bytes of them. */
const waitingMax = 1_024;
const waitingBytesMax = 4 * 1024 * 1024;
/** Of one command besides its largest value. */
const commandBytesMore = 4 * 1024 * 1024;
/** As Redis has it, for who has not given a token. */
const strangerBytesMax = 16 * 1024;
/** Of all clients together. */
const pressedBytes = unreadBytesSoftMax * 0.75;
/** A connection that holds less is not counted. */
const smallBytesMax = 16 * 1024;

/** In the order of the commands. */
interface Slot {
  reply: Reply | undefined;
  protocol: Protocol;
  bytes: number;
}

/** A client's socket: commands are read as far as there is room for their replies, which leave once a turn, in order. */
export class Connection {
  readonly #socket: Socket;
  readonly #unread: UnreadAnswers;
  readonly #session: Session;
  readonly #reader: CommandReader;
  readonly #writer = new ReplyWriter();
  readonly #slots: Slot[] = [];
  #slotBytes = 0;
  /** The last thing said to `#unread`. */
  #toldBytes = 0;
  /** Silence ends the connection. */
  #isTimed = false;
  /** Read, and waiting for all before it. */
  #next: ReturnType<CommandReader["next"]>;
  #isReading = false;
  #isFlushing = false;
  /** The client sends no more; what it has sent is done. */
  #hasAll = false;
  /** Nothing more is read; it ends with the last reply. */
  #isEnding = false;

  constructor(socket: Socket, id: number, options: SessionOptions) {
    this.#socket = socket;
    this.#unread = options.unread;
    this.#session = new Session(id, options);
    this.#reader = new CommandReader(() =>
      this.#session.client.grant === undefined
        ? strangerBytesMax
        : options.limits().maxValueBytes + commandBytesMore,
    );
    socket.setNoDelay(true);
    socket.setKeepAlive(true, 300_000);
    socket.on("data", (chunk) => {
      this.#reader.push(chunk);
      this.#read();
    });
    socket.on("drain", () => this.#read());
    socket.on("timeout", () => socket.destroy());
    socket.on("end", () => {
      this.#hasAll = true;
      this.#read();
    });
    socket.on("error", () => {});
    socket.on("close", () => {
      this.#session.isClosed = true;
    });
    this.#tellHeld();
  }

  /** Answers what is under way, and ends. */
  end(): void {
    this.#isEnding = true;
    this.#read();
  }

  get #mayRead(): boolean {
    const { length } = this.#slots;
    const isFull = length >= waitingMax || this.#slotBytes >= waitingBytesMax;
    // Where all together hold much, each has one command at a time: better than to cut some.
    const mustWait = length > 0 && this.#unread.bytes > pressedBytes;
    return (
      !isFull && !mustWait && !this.#isEnding && !this.#socket.writableNeedDrain && !this.#socket.destroyed
    );
  }

  /** Takes all commands that are there; their shards are asked together, at the end. */
  #read(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    while (this.#mayRead && this.#readOne());
    this.#isReading = false;
    this.#session.go(!this.#socket.writableNeedDrain);
    const wantsMore = this.#mayRead && this.#next === undefined;
    if (wantsMore && this.#hasAll) this.#isEnding = true;
    if (wantsMore && !this.#hasAll) this.#socket.resume();
    else this.#socket.pause();
    this.#endIfDone();
    this.#tellHeld();
  }

  /** Destroyed once all is sent: a client that keeps its side open would keep the socket, too. */
  #endIfDone(): void {
    if (this.#isEnding && this.#slots.length === 0) this.#socket.destroySoon();
  }

  /** @returns false: the next one is not whole, or must wait */
  #readOne(): boolean {
    try {
      this.#next ??= this.#reader.next();
    } catch (error) {
      this.#isEnding = true;
      this.#answer(this.#newSlot(0), refusalOf(error));
      return false;
    }
    const command = this.#next;
    if (command === undefined || !this.#session.mayBegin(command)) return false;
    this.#next = undefined;
    const name = nameOf(command.args[0]);
    // A browser's page may send HTTP to this port, with commands for lines.
    if (name === "POST" || name === "HOST:") {
      this.#socket.destroy();
      return false;
    }
    const slot = this.#newSlot(command.bytes);
    this.#session.serve(command, {
      answer: (reply) => this.#answer(slot, reply),
      gather: (more) => {
        this.#count(slot, more);
        this.#tellHeld();
      },
      isBlocking: () =>
        this.#slots
          .slice(this.#slots.indexOf(slot))
          .some(({ reply, bytes }) => reply !== undefined && bytes >= smallBytesMax),
    });
    if (this.#session.hasQuit) this.#isEnding = true;
    return true;
  }

  #newSlot(bytes: number): Slot {
    const slot = { reply: undefined, protocol: this.#session.client.protocol, bytes: 0 };
    this.#slots.push(slot);
    this.#count(slot, bytes);
    return slot;
  }

  #count(slot: Slot, bytes: number): void {
    slot.bytes += bytes;
    this.#slotBytes += bytes;
  }

  #answer(slot: Slot, reply: Reply): void {
    slot.reply = reply;
    // Of HELLO, the one that it has chosen.
    if (this.#isReading) slot.protocol = this.#session.client.protocol;
    this.#count(slot, bytesOf(reply) - slot.bytes);
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    // Others may be answered in this turn, too.
    process.nextTick(() => this.#flush());
  }

  /** Sends the replies whose turn it is. */
  #flush(): void {
    this.#isFlushing = false;
    const socket = this.#socket;
    let count = 0;
    for (const { reply, protocol, bytes } of this.#slots) {
      if (reply === undefined) break;
      this.#writer.write(reply, protocol);
      this.#slotBytes -= bytes;
      count += 1;
    }
    this.#slots.splice(0, count);
    const pieces = this.#writer.take();
    if (socket.writable) {
      socket.cork();
      for (const piece of pieces) socket.write(piece, "latin1");
      socket.uncork();
    }
    this.#read();
  }

  #tellHeld(): void {
    const socket = this.#socket;
    const { queuedBytes } = this.#session;
    const bytes = this.#reader.heldBytes + this.#slotBytes + queuedBytes + socket.writableLength;
    // What waits in the socket must be enough for a `drain`, which says that it waits no more.
    const isLarge = bytes > Math.max(smallBytesMax, socket.writableHighWaterMark);
    const told = isLarge && !socket.destroyed ? bytes : 0;
    const isTimed = told > 0 || this.#session.client.grant === undefined;
    if (isTimed !== this.#isTimed) socket.setTimeout(isTimed ? stalledMs : 0);
    this.#isTimed = isTimed;
    if (told === this.#toldBytes) return;
    this.#toldBytes = told;
    this.#unread.count(socket, told);
  }
}

function bytesOf(reply: Reply): number {
  if (reply instanceof Uint8Array) return reply.length + 16;
  return Array.isArray(reply) ? reply.reduce((sum: number, one: Reply) => sum + bytesOf(one), 16) : 16;
}
