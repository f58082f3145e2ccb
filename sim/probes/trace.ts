/** The record of a run: a timeline of the latest notable events, and a hash of all events. */
export class Trace {
  readonly #lines: string[] = [];
  readonly #linesMax: number;
  /** Whether a digest is computed. If not, callers need not build text for it. */
  readonly hashing: boolean;
  #next = 0;
  #a = 0x811c9dc5;
  #b = 0x9747b28c;

  /** @param hashing - if false, `digest` returns undefined and `feed` does nothing */
  constructor(hashing: boolean, linesMax = 400) {
    this.hashing = hashing;
    this.#linesMax = linesMax;
  }

  /** Adds a line to the timeline and to the hash. */
  note(nowMs: number, text: string): void {
    const line = `${nowMs.toFixed(3).padStart(10)} ${text}`;
    this.#lines[this.#next % this.#linesMax] = line;
    this.#next += 1;
    if (this.hashing) this.#mixText(line);
  }

  /** Adds a line to the hash only. */
  mark(nowMs: number, text: string): void {
    if (this.hashing) this.#mixText(`${nowMs.toFixed(3)} ${text}`);
  }

  /** Adds bytes, such as a delivered packet, to the hash only. */
  feed(nowMs: number, what: string, data: Uint8Array): void {
    if (!this.hashing) return;
    this.#mixText(`${nowMs.toFixed(3)} ${what}`);
    for (let i = 0; i < data.length; i++) this.#mix(data[i] ?? 0);
    this.#mix(data.length);
  }

  #mixText(text: string): void {
    for (let i = 0; i < text.length; i++) this.#mix(text.charCodeAt(i));
    this.#mix(text.length);
  }

  /** One lane is FNV-1a; the other is a multiply-xorshift. */
  #mix(value: number): void {
    this.#a = Math.imul(this.#a ^ value, 0x01000193);
    this.#b = Math.imul(this.#b + value + 1, 0x85ebca6b) ^ (this.#b >>> 15);
  }

  /** Returns the latest lines, oldest first. */
  timeline(): readonly string[] {
    if (this.#next <= this.#linesMax) return this.#lines.slice(0, this.#next);
    const start = this.#next % this.#linesMax;
    return [...this.#lines.slice(start), ...this.#lines.slice(0, start)];
  }

  /** Returns the hash so far as 16 hex digits. The trace can continue afterwards. */
  digest(): string | undefined {
    return this.hashing ? hex(this.#a) + hex(this.#b) : undefined;
  }
}

/** Adds the events of a second cluster to the run's trace, under the cluster's name. */
export class LabelledTrace extends Trace {
  readonly #trace: Trace;
  readonly #label: string;

  constructor(trace: Trace, label: string) {
    super(trace.hashing);
    this.#trace = trace;
    this.#label = label;
  }

  override note(nowMs: number, text: string): void {
    this.#trace.note(nowMs, `${this.#label}: ${text}`);
  }

  override mark(nowMs: number, text: string): void {
    this.#trace.mark(nowMs, text);
  }

  override feed(nowMs: number, what: string, data: Uint8Array): void {
    this.#trace.feed(nowMs, what, data);
  }
}

function hex(lane: number): string {
  return (lane >>> 0).toString(16).padStart(8, "0");
}
