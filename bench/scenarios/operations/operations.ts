/** What each operation calls, and how its result is checked. @module */
import { deepEqual, equal } from "node:assert/strict";
import { op } from "#client";
import { indexGet, indexPut, indexScan } from "./collections.ts";
import { type Fixture, forEachNumber, keysOf, keysPerPrefix, type Prepare, prefixAt } from "./fixture.ts";
import type { RowName } from "./rows.ts";
import { delivery, opening } from "./watches.ts";

const versionedKeys = 100;
const versions = ["a", "b", "c", "d", "e"];

export const operations: Readonly<Record<RowName, Prepare>> = {
  get: (fixture) => ({
    async call({ store, draw, timed }) {
      equal(await timed(() => store.get(keyAt(fixture, draw))), fixture.value.length);
    },
  }),

  put: (fixture) => ({
    call: ({ store, draw, timed }) => timed(() => store.put(keyAt(fixture, draw), fixture.value)),
  }),

  list: ({ prefixes }) => ({
    async call({ store, draw, timed }) {
      const prefix = prefixAt(draw % prefixes);
      deepEqual(await timed(() => store.list(prefix)), keysOf(prefix));
    },
  }),

  count: ({ prefixes }) => ({
    async call({ store, draw, timed }) {
      equal(await timed(() => store.count(prefixAt(draw % prefixes))), keysPerPrefix);
    },
  }),

  delete: (fixture) => ({
    async call({ store, id, timed }) {
      const prefix = `deleted/${id}/`;
      await Promise.all(keysOf(prefix, 3).map((key) => store.put(key, fixture.value)));
      equal(await timed(() => store.deletePrefix(prefix)), 3);
    },
    end: () => assertEmpty(fixture, "deleted/"),
  }),

  lease: (fixture) => ({
    call: ({ store, id, timed }) => timed(() => store.putWithLease(`leased/${id}`, fixture.value)),
    end: () => assertEmpty(fixture, "leased/"),
  }),

  lock: (fixture) => ({
    call: ({ store, id, timed }) => timed(() => store.lock(`locks/${id}`)),
    end: () => assertEmpty(fixture, "locks/"),
  }),

  "read-txn": (fixture) => ({
    async call({ store, draw, timed }) {
      const reads = [draw, draw + 1].map((one) => op.get(keyAt(fixture, one)));
      const { results } = await timed(() => store.kvorum().txn({ then: reads }));
      equal(results.filter((entry) => entry !== null).length, reads.length);
    },
  }),

  "index-put": indexPut,
  "index-get": indexGet,
  "index-scan": indexScan,

  snapshot: ({ prefixes }) => ({
    async call({ store, draw, timed }) {
      const prefix = prefixAt(draw % prefixes);
      const keys = await timed(async () => {
        const snapshot = await store.kvorum().snapshot({ prefix });
        const entries = await snapshot.scan({ prefix }).toArray();
        await snapshot.close();
        return entries.map(({ key }) => key);
      });
      deepEqual(keys, keysOf(prefix));
    },
  }),

  "watch-open": (fixture) => opening(fixture, fixture.watches),
  watch: (fixture) => delivery(fixture, fixture.watches, "key"),
  "watch-ordered": (fixture) => delivery(fixture, fixture.watches, "commit"),

  live: ({ prefixes }) => ({
    async call({ store, draw, timed }) {
      equal(await timed(() => store.live(prefixAt(draw % prefixes))), keysPerPrefix);
    },
  }),

  async "past-get"(fixture) {
    const firstRevisions = await writeVersions(fixture, "past/");
    return {
      async call({ store, draw, timed }) {
        const number = draw % versionedKeys;
        equal(
          await timed(() => store.getVersion(`past/${number}`, firstRevisions[number] ?? 0)),
          versions[0],
        );
      },
      end: () => fixture.storeAt(0).keepHistory(false),
    };
  },

  async history(fixture) {
    await writeVersions(fixture, "history/");
    return {
      async call({ store, draw, timed }) {
        const key = `history/${draw % versionedKeys}`;
        const found = await timed(() => store.kvorum().history(key).toArray());
        const values = found.map((version) => ("value" in version ? version.value : undefined));
        deepEqual(values, versions.toReversed());
      },
      end: () => fixture.storeAt(0).keepHistory(false),
    };
  },
};

function keyAt({ prefixes }: Fixture, draw: number): string {
  const keys = keysOf(prefixAt(draw % prefixes));
  return keys[Math.floor(draw / prefixes) % keysPerPrefix] as string;
}

async function assertEmpty(fixture: Fixture, prefix: string): Promise<void> {
  equal(await fixture.storeAt(0).count(prefix), 0, `keys remain under ${prefix}`);
}

/** Switches key history on, and writes all versions of each key. @returns each key's first revision */
async function writeVersions(fixture: Fixture, prefix: string): Promise<readonly number[]> {
  const store = fixture.storeAt(0);
  await store.keepHistory(true);
  const firstRevisions: number[] = [];
  await forEachNumber(versionedKeys, 16, async (number) => {
    for (const text of versions) {
      const revision = await store.putVersion(`${prefix}${number}`, text);
      firstRevisions[number] ??= revision;
    }
  });
  return firstRevisions;
}
