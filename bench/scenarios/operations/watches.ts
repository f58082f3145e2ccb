/** The operations on watches. Each watch has a prefix of its own. @module */
import { type Fixture, forEachNumber, type Operation } from "./fixture.ts";
import type { Close, Order } from "./stores.ts";

const openAtOnce = 50;
const deliveryLimitMs = 10_000;

const watchedPrefix = (number: number): string => `watched/${String(number).padStart(5, "0")}/`;

/** @returns a function that closes them all */
async function openWatches(
  fixture: Fixture,
  count: number,
  order: Order,
  onPut: (watch: number, value: Uint8Array) => void,
): Promise<() => Promise<unknown>> {
  const closers: Close[] = [];
  await forEachNumber(count, openAtOnce, async (number) => {
    const store = fixture.storeAt(number);
    closers.push(await store.watch(watchedPrefix(number), order, (value) => onPut(number, value)));
  });
  return () => Promise.all(closers.map((close) => close()));
}

export function opening(fixture: Fixture, count: number): Operation {
  return {
    async call({ timed }) {
      const closeAll = await timed(() => openWatches(fixture, count, "key", () => {}));
      await closeAll();
    },
  };
}

/** Measures from the start of a put until its event, which must arrive once and at the right watch. */
export async function delivery(fixture: Fixture, count: number, order: Order): Promise<Operation> {
  const awaited = new Map<string, () => void>();
  let unexpected = 0;
  const closeAll = await openWatches(fixture, count, order, (watch, value) => {
    const event = `${watch}/${Buffer.from(value).readUInt32BE()}`;
    awaited.get(event)?.();
    if (!awaited.delete(event)) unexpected++;
  });
  return {
    async call({ store, draw, id, timed }) {
      const watch = draw % count;
      const value = Buffer.from(fixture.value);
      value.writeUInt32BE(id);
      let timer: NodeJS.Timeout | undefined;
      const putAndReceive = (): Promise<void> =>
        new Promise((resolve, reject) => {
          awaited.set(`${watch}/${id}`, resolve);
          timer = setTimeout(() => reject(new Error(`watch ${watch} missed an event`)), deliveryLimitMs);
          store.put(`${watchedPrefix(watch)}key`, value).catch(reject);
        });
      await timed(putAndReceive).finally(() => clearTimeout(timer));
    },
    async end() {
      await closeAll();
      if (unexpected > 0) throw new Error(`${unexpected} events were repeated, or reached the wrong watch`);
    },
  };
}
