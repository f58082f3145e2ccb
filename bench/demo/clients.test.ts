import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { Clients, type Findings } from "./clients.ts";

interface Lies {
  /** How often each acknowledged write is applied, from the thirtieth on. 1 is correct. */
  readonly put?: number;
  readonly increment?: number;
}

/** An in-memory store with consecutive revisions. */
class Store {
  readonly kv: Kvorum = new Kvorum({
    urls: "http://n1",
    fetch: (url, init) => Promise.resolve(this.#answer(url, init)),
  });
  writes = 0;
  readonly #lies: Lies;
  readonly #values = new Map<string, { readonly text: string; readonly revision: number }>();

  constructor(lies: Lies) {
    this.#lies = lies;
  }

  #answer(target: string, { method, headers, body }: RequestInit): Response {
    const { pathname, searchParams } = new URL(target);
    const { text, revision } = this.#values.get(pathname) ?? { text: "", revision: 0 };
    if (method === "GET" && revision === 0) return refusal(404, "not_found");
    if (method === "GET")
      return new Response(text, { headers: { etag: `"${revision}"`, "content-type": "text/plain" } });
    this.writes += 1;
    const by = Number(searchParams.get("increment"));
    if (by > 0) {
      this.#keep(pathname, String(Number(text) + by * this.#times("increment")));
      return Response.json({ revision: this.writes, value: Number(text) + by });
    }
    const wanted = Number(new Headers(headers).get("if-match")?.replaceAll('"', "") ?? 0);
    if (wanted !== revision) return refusal(412, "precondition_failed", { revision });
    if (this.#times("put") > 0) this.#keep(pathname, String(body));
    return Response.json({ revision: this.writes });
  }

  #times(kind: keyof Lies): number {
    return this.writes < 30 ? 1 : (this.#lies[kind] ?? 1);
  }

  #keep(path: string, text: string): void {
    this.#values.set(path, { text, revision: this.writes });
  }
}

function refusal(status: number, code: string, more: object = {}): Response {
  return Response.json({ code, ...more }, { status, headers: { "kvorum-code": code } });
}

async function findingsOf(lies: Lies): Promise<Findings> {
  const store = new Store(lies);
  const clients = new Clients([store.kv], ["a", "b"]);
  clients.start();
  while (store.writes < 60) await new Promise((resolve) => setImmediate(resolve));
  await clients.stop();
  return await clients.findings();
}

it("finds no violation in a correct store", async () => {
  const found = await findingsOf({});
  expect(found).toMatchObject({ failed: 0, lost: 0, twice: 0, violations: [] });
  expect(found.acknowledged).toBeGreaterThan(30);
});

it.each([
  { name: "values that are gone", lies: { put: 0 }, lost: true, twice: false },
  { name: "increments that are gone", lies: { increment: 0 }, lost: true, twice: false },
  { name: "increments done twice", lies: { increment: 2 }, lost: false, twice: true },
])("finds $name", async ({ lies, lost, twice }) => {
  const found = await findingsOf(lies);
  expect([found.lost > 0, found.twice > 0]).toEqual([lost, twice]);
  expect(found.violations).not.toEqual([]);
});
