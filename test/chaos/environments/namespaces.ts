import { run } from "./run.ts";

/** An address on the link between this process and machine i. */
const outer = (i: number, end: 1 | 2): string => `10.213.${i}.${end}`;
/** Machine i's address on its link to machine j. */
const inner = (i: number, j: number): string => (i < j ? `10.214.${i * 16 + j}.1` : `10.214.${j * 16 + i}.2`);

/**
 * One network namespace per machine, with a link between every pair and one from this process to each. Any
 * two machines can thus be partitioned while the others still reach both. Needs root.
 */
export class Namespaces {
  readonly #count: number;
  readonly #prefix: string;

  private constructor(count: number) {
    this.#count = count;
    this.#prefix = `kv${process.pid}`;
  }

  /** @param count - the number of machines, which are numbered from 1 */
  static async make(count: number): Promise<Namespaces> {
    const made = new Namespaces(count);
    for (let i = 1; i <= count; i++) {
      await run("ip", "netns", "add", made.name(i));
      await made.#in(i, "link", "set", "lo", "up");
      const wire = `${made.#prefix}o${i}`;
      await run("ip", "link", "add", wire, "type", "veth", "peer", "name", "outer", "netns", made.name(i));
      await run("ip", "address", "add", `${outer(i, 1)}/24`, "dev", wire);
      await run("ip", "link", "set", wire, "up");
      await made.#in(i, "address", "add", `${outer(i, 2)}/24`, "dev", "outer");
      await made.#in(i, "link", "set", "outer", "up");
      for (let j = 1; j < i; j++) await made.#join(j, i);
    }
    return made;
  }

  async #join(i: number, j: number): Promise<void> {
    await run(
      ...(["ip", "link", "add", `to${j}`, "netns", this.name(i), "type", "veth"] as const),
      ...["peer", "name", `to${i}`, "netns", this.name(j)],
    );
    for (const [from, to] of [
      [i, j],
      [j, i],
    ] as const) {
      await this.#in(from, "address", "add", `${inner(from, to)}/24`, "dev", `to${to}`);
      await this.#in(from, "link", "set", `to${to}`, "up");
    }
  }

  name(i: number): string {
    return `${this.#prefix}-${i}`;
  }

  /** The address at which this process reaches machine `i`. */
  address(i: number): string {
    return outer(i, 2);
  }

  /** The address at which machine `from` reaches machine `to`. */
  addressFrom(from: number, to: number): string {
    return inner(to, from);
  }

  async #in(i: number, ...args: readonly string[]): Promise<void> {
    await run("ip", "-netns", this.name(i), ...args);
  }

  /** Starts or stops dropping the packets that `from` sends to `to`. */
  async cut(from: number, to: number, isCut: boolean): Promise<void> {
    await this.#in(from, "route", isCut ? "add" : "delete", "blackhole", `${inner(to, from)}/32`);
  }

  async remove(): Promise<void> {
    for (let i = 1; i <= this.#count; i++) await run("ip", "netns", "delete", this.name(i));
  }
}
