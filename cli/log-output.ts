import { constants, fstatSync, openSync, writeSync } from "node:fs";

/** A standard stream. Node gives that of a pipe or a socket a handle, which it does not document. */
type Stream = typeof process.stdout | typeof process.stderr;
interface Handle {
  setBlocking?(isBlocking: boolean): void;
}

/** How often an output that has dropped lines tries to report them, if nothing else is written. */
const retryMs = 1_000;
const noBytes: Uint8Array = new Uint8Array();

/**
 * The stdout or stderr of a process that serves others. Writes are synchronous, so that the last lines before
 * an exit are not lost. They never wait for the reader of a pipe or a socket: its lines are dropped, and
 * their number is reported once it reads again (R41).
 */
export class LogOutput {
  readonly #writeSome: (bytes: Uint8Array) => number;
  readonly #noticeOf: (dropped: number) => string;
  /** The end of a line whose start is written. It precedes all later lines. */
  #rest = noBytes;
  #dropped = 0;
  #retry: NodeJS.Timeout | undefined;

  /** @param noticeOf - returns the line that reports dropped lines */
  constructor(stream: Stream, noticeOf: (dropped: number) => string) {
    this.#writeSome = writerOf(stream);
    this.#noticeOf = noticeOf;
  }

  write(line: string | Uint8Array): void {
    if (!this.#catchUp() || !this.#start(Buffer.from(line))) this.#dropped += 1;
    this.#scheduleRetry();
  }

  /** @returns whether everything that must precede a new line is written */
  #catchUp(): boolean {
    if (this.#rest.length > 0) this.#start(this.#rest);
    if (this.#rest.length === 0 && this.#dropped > 0) {
      if (this.#start(Buffer.from(this.#noticeOf(this.#dropped)))) this.#dropped = 0;
    }
    return !this.#isBehind;
  }

  get #isBehind(): boolean {
    return this.#rest.length > 0 || this.#dropped > 0;
  }

  /** @returns false if none of the bytes were written */
  #start(bytes: Uint8Array): boolean {
    try {
      this.#rest = bytes.subarray(this.#writeSome(bytes));
      return true;
    } catch {
      // EAGAIN if the reader is slow, EPIPE if it is gone, ENOSPC for a file.
      return false;
    }
  }

  #scheduleRetry(): void {
    if (!this.#isBehind || this.#retry !== undefined) return;
    this.#retry = setTimeout(() => {
      this.#retry = undefined;
      this.#catchUp();
      this.#scheduleRetry();
    }, retryMs).unref();
  }
}

/**
 * `O_NONBLOCK` belongs to the open file, which this process shares with its parent and its children. Any of
 * them may clear it, and Node does so whenever it starts a child or exits. A pipe is therefore opened again.
 * Where that is impossible, as for a socket, the flag is set before each write.
 */
function writerOf(stream: Stream): (bytes: Uint8Array) => number {
  const own = reopenedPipe(stream.fd);
  if (own !== undefined) return (bytes) => writeSync(own, bytes);
  const handle = stream.isTTY ? undefined : (stream as { _handle?: Handle })._handle;
  return (bytes) => {
    handle?.setBlocking?.(false);
    return writeSync(stream.fd, bytes);
  };
}

function reopenedPipe(fd: number): number | undefined {
  try {
    const flags = constants.O_WRONLY | constants.O_NONBLOCK;
    return fstatSync(fd).isFIFO() ? openSync(`/proc/self/fd/${fd}`, flags) : undefined;
  } catch {
    // The system is not Linux, or the pipe belongs to another user.
    return undefined;
  }
}
