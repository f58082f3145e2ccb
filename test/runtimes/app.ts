/** An application that uses only the package and the web's APIs, and so runs in every runtime. @module */
import { Kvorum, KvorumError, op, when } from "kvorum";
import kvorumDriver from "kvorum/unstorage";

export interface Settings {
  readonly urls: readonly string[];
  readonly keyspace: string;
  /** Nothing listens here. */
  readonly refusingUrl: string;
  /** Each of these servers responds to `puts` writes, and stops after it has received the next. */
  readonly crashing: readonly { readonly url: string; readonly puts: number; readonly usesFetch: boolean }[];
  /** How many watches the runtime must keep open beside other calls. */
  readonly watches: number;
  /** The outcome of a write whose connection is refused. */
  readonly refusedOutcome: "not_applied" | "unknown";
}

/** For ranges and bursts of watches, which take long on a busy machine. */
const patient = { timeout: "1m" } as const;

function assertEqual(actual: unknown, expected: unknown): void {
  const [is, should] = [JSON.stringify(actual), JSON.stringify(expected)];
  if (is !== should) throw new Error(`expected ${should}, not ${is}`);
}

function times<T>(count: number, run: (i: number) => T | Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, i) => run(i)));
}

function outcomeOf(write: Promise<unknown>): Promise<unknown> {
  return write.catch((error: unknown) => (KvorumError.is(error) ? error.outcome : `${error}`));
}

function openHandles({ urls, keyspace }: Settings) {
  const kv = new Kvorum(urls).keyspace(keyspace);
  const indexes = { email: { by: (user: { email: string }) => user.email, unique: true } } as const;
  return {
    kv,
    admin: kv.admin,
    users: kv.collection<{ email: string }>("users", { indexes }),
    mails: kv.queue("mails"),
    storage: kvorumDriver({ urls, keyspace }),
  };
}

/**
 * It is created at module scope. Each method handles one request, and throws if a result is wrong. Its `id`
 * is unique to the request.
 */
export class App {
  readonly #settings: Settings;
  readonly #handles: ReturnType<typeof openHandles>;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#handles = openHandles(settings);
  }

  /** Returns while calls of each kind that others can wait for are in flight. */
  async abandon(id: string): Promise<void> {
    const { kv, users, mails } = this.#handles;
    const entries = await times(60, (i) => [`${id}/${i}`, i] as const);
    void Promise.allSettled([
      kv.putMany(entries),
      times(20, (i) => kv.put(`${id}/${i}`, i)),
      // These are more than the writes that a client admits at once.
      times(130, (i) => users.update(`${id}/${i}`, () => null)),
      mails.add(id, { delay: "1h" }),
    ]);
    await new Promise((resolve) => setTimeout(resolve));
  }

  async keys(id: string): Promise<void> {
    const keys = this.#handles.kv.at(`${id}/`);
    for (const value of ["grüße", { list: [1, null] }, Uint8Array.of(0, 255)]) {
      await keys.put("a b/ü", value, { ttl: "1h" });
      assertEqual((await keys.get("a b/ü"))?.value, value);
    }
    assertEqual((await keys.put("a b/ü", 1, { ifAbsent: true })).ok, false);
    assertEqual((await keys.touch("a b/ü", "2h")).ok, true);
    assertEqual(await keys.delete("a b/ü"), { deleted: true });
    assertEqual(await keys.get("a b/ü"), null);
    await times(20, () => keys.increment("count"));
    assertEqual((await keys.increment("count")).value, 21);
  }

  async batches(id: string): Promise<void> {
    const keys = this.#handles.kv.at(`${id}/`);
    const names = await times(60, (i) => `${100 + i}`);
    await keys.putMany(names.map((name) => [name, name]));
    assertEqual(
      (await keys.getMany(names)).map((entry) => entry?.value),
      names,
    );
    assertEqual(
      (await keys.scan({}, patient).toArray()).map(({ key }) => key),
      names,
    );
    assertEqual(await keys.count({}, patient), 60);
    await keys.deleteRange({ all: true }, patient);
    assertEqual(await keys.count({}, patient), 0);
  }

  /** The watch is not read during the writes, so its transport has to pause and resume. */
  async largeValues(id: string): Promise<void> {
    const { kv } = this.#handles;
    const value = "0123456789".repeat(50_000);
    let puts = 0;
    for await (const change of kv.watch({ prefix: `${id}/` })) {
      if (change.type === "ready") await times(3, (i) => kv.put(`${id}/${i}`, value));
      if (change.type === "put" && change.entry.value === value) puts += 1;
      if (puts === 3) break;
    }
    assertEqual((await kv.get(`${id}/0`))?.value === value, true);
  }

  async transactions(id: string): Promise<void> {
    const { kv } = this.#handles;
    assertEqual((await kv.txn({ if: [when.absent(id)], then: [op.put(id, 1)] })).succeeded, true);
    await kv.transaction(async (tx) => {
      await tx.update("contended", (old) => `${old} ${id}`);
      tx.put(id, 2);
    });
    const committed = `${(await kv.get("contended"))?.value}`.split(" ");
    assertEqual(
      committed.filter((one) => one === id),
      [id],
    );
    assertEqual((await kv.update(id, (old) => Number(old) + 1))?.value, 3);
  }

  async collections(id: string): Promise<void> {
    const { users } = this.#handles;
    await users.put(id, { email: id });
    assertEqual((await users.index("email").get(id))?.key, id);
    assertEqual(await users.put(`${id}/twin`, { email: id }).catch(({ code }) => code), "duplicate");
  }

  async producer(id: string): Promise<void> {
    const { mails } = this.#handles;
    await mails.add(id, { id, delay: "1h" });
    assertEqual(await mails.cancel(id), true);
  }

  async worker(id: string): Promise<void> {
    const queue = this.#handles.kv.queue(id);
    const control = new AbortController();
    await queue.add(id, { delay: 200 });
    await queue.work((job) => control.abort(job.value), { signal: control.signal });
    assertEqual(control.signal.reason, id);
  }

  async snapshots(id: string): Promise<void> {
    const { kv } = this.#handles;
    await kv.put(id, 1);
    const snapshot = await kv.snapshot();
    await kv.put(id, 2);
    assertEqual((await snapshot.get(id))?.value, 1);
    await snapshot.close();
    assertEqual(await snapshot.get(id).catch(({ code }) => code), "snapshot_gone");
  }

  async leases(id: string): Promise<void> {
    const { kv } = this.#handles;
    const lock = await kv.lock("lock", { ttl: "30s" });
    const lease = await kv.lease({ ttl: "30s" });
    await kv.put(id, 1, { lease });
    assertEqual((await kv.get(id))?.lease, lease.id);
    assertEqual((await kv.get("lock"))?.revision, lock.fence);
    await lease.revoke();
    await lock.release();
  }

  async liveMaps(id: string): Promise<void> {
    const { kv } = this.#handles;
    await kv.put(id, 1);
    const live = await kv.live({ key: id });
    assertEqual(live.size, 1);
    await live.close();
  }

  async watches(id: string): Promise<void> {
    const { kv } = this.#handles;
    const open = () => kv.watch({ key: id }, patient)[Symbol.asyncIterator]();
    const watches = await times(this.#settings.watches, open);
    const assertNext = (type: string) =>
      Promise.all(watches.map(async (watch) => assertEqual((await watch.next()).value?.type, type)));
    try {
      await assertNext("ready");
      await kv.put(id, 1);
      await assertNext("put");
    } finally {
      await Promise.all(watches.map((watch) => watch.return?.()));
    }
  }

  async adapter(id: string): Promise<void> {
    const { storage } = this.#handles;
    await storage.setItem?.(id, "cached", {});
    assertEqual(await storage.getItem(id), "cached");
  }

  async admin(): Promise<void> {
    const { kv, admin } = this.#handles;
    assertEqual((await admin.listNodes()).length, 3);
    const snapshot = await kv.snapshot();
    await admin.removeSnapshot(snapshot.id);
    await snapshot.close();
  }

  async signals(id: string): Promise<void> {
    const control = new AbortController();
    const read = this.#handles.kv.get(id, { signal: control.signal });
    control.abort(id);
    assertEqual(await read.catch((reason: unknown) => reason), id);
  }

  async failover(id: string): Promise<void> {
    const { urls, refusingUrl, keyspace } = this.#settings;
    // Each client starts at a random address.
    const mostlyRefusing = [refusingUrl, refusingUrl, ...urls.slice(0, 1)];
    assertEqual((await new Kvorum({ urls: mostlyRefusing, keyspace }).increment(id)).value, 1);
  }

  async refusal(id: string): Promise<void> {
    const { refusingUrl, refusedOutcome } = this.#settings;
    const kv = new Kvorum({ url: refusingUrl, retry: false });
    assertEqual(await outcomeOf(kv.put(id, 1)), refusedOutcome);
    assertEqual(await outcomeOf(kv.batch([op.put(id, 1)])), refusedOutcome);
  }

  /** A transport that resends by itself reports a refused connection here, although the write arrived. */
  async crash(id: string): Promise<void> {
    for (const { url, puts, usesFetch } of this.#settings.crashing) {
      const kv = new Kvorum({ url, retry: false, ...(usesFetch && { fetch }) });
      for (let i = 0; i < puts; i++) await kv.put(id, 1);
      assertEqual(await outcomeOf(kv.put(id, 2)), "unknown");
      if (!usesFetch) assertEqual(await outcomeOf(kv.put(id, 3)), this.#settings.refusedOutcome);
    }
  }
}
