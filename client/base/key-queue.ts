/**
 * First-come, first-served queues of the calls that use a key. They order a client's writes (R122), and let
 * its transactions take turns at a key.
 * @module
 */

/** A `WriteBatch` is one group of a request. Its size stays below what proxies accept. */
const batchWritesMax = 250;
const batchBytesMax = 256 * 1_024;

/** Consecutive waiting writes of one key, which share one request. */
export interface WriteBatch<Write> {
  readonly writes: Write[];
  /** One for each write. The first write to continue sends the request. */
  results?: readonly Promise<unknown>[];
}

/** Consecutive writes of one key that may be in flight together. */
interface Group<Write> {
  readonly id: string;
  kind: string | undefined;
  /** The entries that have not left. */
  members: number;
  /** Undefined once the group has started. */
  waiting: QueueEntry<Write>[] | undefined;
  next: Group<Write> | undefined;
}

/** The groups of each key, oldest first. Only a key with an unfinished write has an entry. */
export type KeyQueues<Write = unknown> = Map<string, { head: Group<Write>; tail: Group<Write> }>;

/** One call's place in the queues of its keys. It joins all at once, so no two calls wait for each other. */
export class QueueEntry<Write = unknown> {
  /** The write in the form that a batch needs. Set it before the wait ends. */
  offer: { readonly write: Write; readonly bytes: number } | undefined;
  /** The batch that has taken the offer, and the write's position in it. */
  taken: { readonly batch: WriteBatch<Write>; readonly index: number } | undefined;
  readonly #queues: KeyQueues<Write>;
  #groups: Group<Write>[] = [];
  /** The groups that have not started. */
  #awaited = 0;
  #onReady: (() => void) | undefined;

  /**
   * @param ids - distinct keys, each with its keyspace
   * @param kind - consecutive writes of one kind do not wait for each other
   */
  constructor(queues: KeyQueues<Write>, ids: Iterable<string>, kind?: string) {
    this.#queues = queues;
    for (const id of ids) {
      const group = this.#join(id, kind);
      this.#groups.push(group);
      if (group.waiting === undefined) continue;
      group.waiting.push(this);
      this.#awaited += 1;
    }
  }

  get mustWait(): boolean {
    return this.#awaited > 0;
  }

  /** Resolves when the earlier entries have left. Only the last promise that it has returned does. */
  ready(): Promise<void> {
    return new Promise((resolve) => {
      if (this.mustWait) this.#onReady = resolve;
      else resolve();
    });
  }

  /** Lets the later writes start. A second call does nothing. */
  readonly leave = (): void => {
    const groups = this.#groups;
    this.#groups = [];
    this.offer = undefined;
    for (const group of groups) {
      group.members -= 1;
      if (group.members === 0) this.#advance(group.id);
    }
  };

  #join(id: string, kind: string | undefined): Group<Write> {
    const queue = this.#queues.get(id);
    if (kind !== undefined && queue?.tail.kind === kind) {
      queue.tail.members += 1;
      return queue.tail;
    }
    const group: Group<Write> = { id, kind, members: 1, waiting: queue && [], next: undefined };
    if (queue === undefined) this.#queues.set(id, { head: group, tail: group });
    else {
      queue.tail.next = group;
      queue.tail = group;
    }
    return group;
  }

  /** Drops the finished groups at the head of a key's queue, and starts the next. */
  #advance(id: string): void {
    const queue = this.#queues.get(id);
    let head = queue?.head;
    while (head?.members === 0) head = head.next;
    if (queue === undefined || head === undefined) {
      this.#queues.delete(id);
      return;
    }
    queue.head = head;
    for (const group of batchFrom(head)) {
      const { waiting = [] } = group;
      group.waiting = undefined;
      for (const entry of waiting) if (--entry.#awaited === 0) entry.#onReady?.();
    }
  }
}

/** @returns the groups that start together: `head`, and those that form a batch with it */
function batchFrom<Write>(head: Group<Write>): Group<Write>[] {
  const batch: WriteBatch<Write> = { writes: [] };
  const groups: Group<Write>[] = [];
  const entries: QueueEntry<Write>[] = [];
  let bytes = 0;
  for (let group: Group<Write> | undefined = head; group?.waiting !== undefined; group = group.next) {
    const offers = group.waiting.flatMap(({ offer }) => offer ?? []);
    for (const offer of offers) bytes += offer.bytes;
    const fits = bytes <= batchBytesMax && batch.writes.length + offers.length <= batchWritesMax;
    if (!fits || offers.length < group.members) break;
    groups.push(group);
    batch.writes.push(...offers.map(({ write }) => write));
    entries.push(...group.waiting.filter(({ offer }) => offer !== undefined));
  }
  if (groups.length < 2) return [head];
  // A later write must wait for the whole batch, also if it is of the kind of its last one.
  for (const group of groups) group.kind = undefined;
  for (const [index, entry] of entries.entries()) entry.taken = { batch, index };
  return groups;
}
