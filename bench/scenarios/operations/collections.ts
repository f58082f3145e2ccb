/** The operations on a collection with two indexes, one of them unique. @module */
import { deepEqual, equal } from "node:assert/strict";
import type { Collection } from "#client";
import { type Fixture, forEachNumber, keysPerPrefix, type Operation } from "./fixture.ts";
import type { FullStore } from "./stores.ts";

interface User {
  readonly email: string;
  readonly team: number;
}

const indexes = {
  email: { by: (user: User) => user.email, unique: true },
  team: { by: (user: User) => user.team },
} as const;

type Users = Collection<User, typeof indexes>;

const teams = 10;
const records = teams * keysPerPrefix;

const userAt = (number: number): User => ({ email: `${number}@example.com`, team: number % teams });

/** Writes the records. @returns each client's handle of the collection, which an application would keep */
async function fill(fixture: Fixture, name: string): Promise<(store: FullStore) => Users> {
  const handles = new Map<FullStore, Users>();
  const usersOf = (store: FullStore): Users => {
    const users = handles.get(store) ?? store.kvorum().collection<User, typeof indexes>(name, { indexes });
    handles.set(store, users);
    return users;
  };
  await forEachNumber(records, 8, (number) => usersOf(fixture.storeAt(0)).put(`${number}`, userAt(number)));
  return usersOf;
}

/** Each put replaces a record and changes both of its index entries, which is the most that a put does. */
export async function indexPut(fixture: Fixture): Promise<Operation> {
  const usersOf = await fill(fixture, "written");
  return {
    call({ store, id, timed }) {
      const user = { email: `new-${id}@example.com`, team: teams + id };
      return timed(() => usersOf(store).put(`${id % records}`, user));
    },
    end: async () => deepEqual(await usersOf(fixture.storeAt(0)).checkIndexes(), []),
  };
}

export async function indexGet(fixture: Fixture): Promise<Operation> {
  const usersOf = await fill(fixture, "read");
  return {
    async call({ store, draw, timed }) {
      const user = userAt(draw % records);
      const found = await timed(() => usersOf(store).index("email").get(user.email));
      deepEqual(found?.value, user);
    },
  };
}

export async function indexScan(fixture: Fixture): Promise<Operation> {
  const usersOf = await fill(fixture, "read");
  return {
    async call({ store, draw, timed }) {
      const team = draw % teams;
      const found = await timed(() => usersOf(store).index("team").scan({ key: team }).toArray());
      equal(found.filter(({ value }) => value.team === team).length, keysPerPrefix);
    },
  };
}
