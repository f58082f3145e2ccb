import { invariant } from "./invariant.ts";

/** An item's position in a fair queue. */
export interface Queued<Key, Item> {
  readonly key: Key;
  readonly item: Item;
}

interface Link<Key, Item> extends Queued<Key, Item> {
  /** Undefined after the removal. */
  line: Line<Key, Item> | undefined;
  previous: Link<Key, Item> | undefined;
  next: Link<Key, Item> | undefined;
}

/** The items of one key, as a doubly linked list. */
interface Line<Key, Item> {
  first: Link<Key, Item> | undefined;
  last: Link<Key, Item> | undefined;
}

/**
 * A keyed round-robin queue. The items of a key are in FIFO order, and the keys take turns, so the backlog of
 * one key delays another by one turn at most. A paused key gets no turn, and costs the others nothing.
 *
 * The owner decides when an item starts, and bounds the number of items.
 */
export class FairQueue<Key, Item> {
  /** Only keys with items have a line. Each line is either ready or paused. */
  readonly #lines = new Map<Key, Line<Key, Item>>();
  /** In the order of their turns. */
  readonly #ready = new Set<Line<Key, Item>>();
  readonly #paused = new Set<Line<Key, Item>>();

  get isEmpty(): boolean {
    return this.#lines.size === 0;
  }

  has(key: Key): boolean {
    return this.#lines.has(key);
  }

  /** Adds an item behind those of its key. A new key gets the last turn. */
  add(key: Key, item: Item): Queued<Key, Item> {
    const line = this.#lineOf(key);
    return inserted({ key, item, line, previous: line.last, next: undefined }, line);
  }

  /** Adds an item ahead of those of its key. */
  addFirst(key: Key, item: Item): Queued<Key, Item> {
    const line = this.#lineOf(key);
    return inserted({ key, item, line, previous: undefined, next: line.first }, line);
  }

  /** A key that loses its last item is forgotten, together with its pause. */
  remove(queued: Queued<Key, Item>): void {
    const link = queued as Link<Key, Item>;
    const { line, previous, next } = link;
    invariant(line !== undefined, "an item leaves its queue once");
    link.line = undefined;
    link.previous = undefined;
    link.next = undefined;
    if (previous === undefined) line.first = next;
    else previous.next = next;
    if (next === undefined) line.last = previous;
    else next.previous = previous;
    if (line.first !== undefined) return;
    this.#lines.delete(link.key);
    this.#ready.delete(line);
    this.#paused.delete(line);
  }

  /**
   * Gives the next key its turn, and moves it behind the others.
   * @returns its first item, which stays queued; undefined if all keys are paused, or there is none
   */
  nextTurn(): Queued<Key, Item> | undefined {
    if (this.#ready.size === 0) return undefined;
    const line = this.#ready.values().next().value as Line<Key, Item>;
    this.#ready.delete(line);
    this.#ready.add(line);
    return line.first;
  }

  /** The items of a key, in order. */
  itemsOf(key: Key): Item[] {
    const items: Item[] = [];
    for (let link = this.#lines.get(key)?.first; link !== undefined; link = link.next) items.push(link.item);
    return items;
  }

  /** Removes and returns the first `count` items of a key, or all that it has. */
  take(key: Key, count: number): Item[] {
    const line = this.#lines.get(key);
    const items: Item[] = [];
    while (line?.first !== undefined && items.length < count) {
      items.push(line.first.item);
      this.remove(line.first);
    }
    return items;
  }

  pause(key: Key): void {
    const line = this.#lines.get(key);
    if (line !== undefined && this.#ready.delete(line)) this.#paused.add(line);
  }

  /** Gives a paused key the last turn. */
  resume(key: Key): void {
    const line = this.#lines.get(key);
    if (line !== undefined && this.#paused.delete(line)) this.#ready.add(line);
  }

  /** Resumes all keys, in the order in which they were paused. */
  resumeAll(): void {
    for (const line of this.#paused) this.#ready.add(line);
    this.#paused.clear();
  }

  #lineOf(key: Key): Line<Key, Item> {
    const known = this.#lines.get(key);
    if (known !== undefined) return known;
    const line: Line<Key, Item> = { first: undefined, last: undefined };
    this.#lines.set(key, line);
    this.#ready.add(line);
    return line;
  }
}

/** Makes the neighbours that `link` names point to it. */
function inserted<Key, Item>(link: Link<Key, Item>, line: Line<Key, Item>): Link<Key, Item> {
  if (link.previous === undefined) line.first = link;
  else link.previous.next = link;
  if (link.next === undefined) line.last = link;
  else link.next.previous = link;
  return link;
}
