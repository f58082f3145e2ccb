/** A pending ReadIndex request: the requesting replica and its id for the read. */
export interface ReadRequest {
  readonly from: number;
  readonly context: string;
}

interface ReadBatch {
  readonly number: number;
  /** The commit index when the last of `requests` arrived. */
  index: number;
  readonly requests: ReadRequest[];
}

/**
 * ReadIndex on the leader (thesis 6.4, steps 2 and 3). Reads wait in batches until a quorum has responded to
 * a heartbeat sent after they arrived. A batch closes when its heartbeats are returned in a Ready, because a
 * response to an earlier heartbeat proves nothing about a later read (R18). A leader never reuses a batch
 * number, and responses count only within its term.
 */
export class ReadQueue {
  #batches: ReadBatch[] = [];
  /** Kept across terms, so that numbers are never reused. */
  #lastNumber = 0;
  #open = false;

  get size(): number {
    let size = 0;
    for (const batch of this.#batches) size += batch.requests.length;
    return size;
  }

  get lastNumber(): number {
    return this.#lastNumber;
  }

  /** The batch number that heartbeats must carry to confirm all pending reads; 0 if there are none. */
  get waitingNumber(): number {
    return this.#batches.length === 0 ? 0 : this.#lastNumber;
  }

  has(request: ReadRequest): boolean {
    return this.#batches.some((batch) =>
      batch.requests.some((other) => other.from === request.from && other.context === request.context),
    );
  }

  /** Adds a read at `commit`. Returns true if it opened a new batch, for which heartbeats must be sent. */
  add(request: ReadRequest, commit: number): boolean {
    const last = this.#batches.at(-1);
    if (this.#open && last !== undefined) {
      last.requests.push(request);
      last.index = commit;
      return false;
    }
    this.#lastNumber++;
    this.#batches.push({ number: this.#lastNumber, index: commit, requests: [request] });
    this.#open = true;
    return true;
  }

  /** Closes the last batch to further reads, because its heartbeats are about to be sent. */
  close(): void {
    this.#open = false;
  }

  /** Removes the batches up to `number`, which a quorum has confirmed, and responds to their reads. */
  confirmed(number: number, respond: (request: ReadRequest, index: number) => void): void {
    let count = 0;
    for (const batch of this.#batches) {
      if (batch.number > number) break;
      for (const request of batch.requests) respond(request, batch.index);
      count++;
    }
    if (count > 0) this.#batches.splice(0, count);
    if (this.#batches.length === 0) this.#open = false;
  }

  /** Drops all reads when leadership ends. Callers retry with a new id. */
  clear(): void {
    this.#batches = [];
    this.#open = false;
  }
}
