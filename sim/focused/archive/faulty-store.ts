import type { Store } from "#backup";
import { MemoryStore, StoreError } from "#backup/testing";
import type { Random } from "#runtime";
import { pickOne } from "../../workload/choices.ts";
import type { FocusedRun } from "../run.ts";
import type { ClientProcess } from "./client-process.ts";
import { type RequestFaults, sendWithFaults } from "./request-faults.ts";

/**
 * An object store that all processes of a run share. Its requests are slow, fail, and lose their responses.
 */
export class FaultyStore {
  /** The objects after each change. */
  readonly versions: ReadonlyMap<string, Uint8Array>[] = [];
  readonly memory: MemoryStore = new MemoryStore();
  /** The number of versions before the store lost an object; undefined if it has not. */
  intactVersions: number | undefined;
  readonly #run: FocusedRun;
  readonly #faults: RequestFaults;

  constructor(run: FocusedRun, faults: RequestFaults) {
    this.#run = run;
    this.#faults = faults;
  }

  /** Deletes a segment or an object of a base, as a lifecycle rule or a careless operator would. */
  loseObject(random: Random): void {
    const names = [...this.memory.objects.keys()].filter((name) => name.includes("/"));
    if (names.length === 0) return;
    const name = pickOne(random, names);
    this.#run.note(`FAULT the store loses ${name}`);
    this.#run.cluster.faults.count("an object is lost");
    this.intactVersions ??= this.versions.length;
    this.memory.objects.delete(name);
  }

  openFor(process: ClientProcess): Store {
    const { memory } = this;
    const call = async <T>(what: string, serve: () => Promise<T>): Promise<T> => {
      const response = await sendWithFaults(this.#run, process, this.#faults, what, async () => ({
        result: await serve(),
      }));
      if (response === undefined) throw new StoreError(`cannot ${what}: no response`, true);
      return response.result;
    };
    const change = async <T>(done: Promise<T>): Promise<T> => {
      this.versions.push(new Map(memory.objects));
      return await done;
    };
    return {
      location: memory.location,
      read: (name) => call(`read ${name}`, () => memory.read(name)),
      list: (folder) => call(`list ${folder}`, () => memory.list(folder)),
      create: (name, bytes) => call(`write ${name}`, () => change(memory.create(name, bytes))),
      remove: (name) => call(`remove ${name}`, () => change(memory.remove(name))),
    };
  }
}

/** A store without faults that starts with these objects. */
export function storeOf(objects: ReadonlyMap<string, Uint8Array>): MemoryStore {
  const store = new MemoryStore();
  for (const [name, bytes] of objects) store.objects.set(name, bytes);
  return store;
}
