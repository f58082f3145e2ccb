// @module-tag slow
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { beforeAll, describe, expect, it } from "vitest";
import { keyFileOf, oldKey } from "#backup/testing";
import { Kvorum } from "#client";
import type { HttpClient } from "../support/client/http.ts";
import { Commands, type RestorableRange } from "../support/launcher/commands.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { type Response, send } from "./contents.ts";
import {
  type Features,
  featureKeyspaces,
  mailsOf,
  readChanges,
  readResponses,
  readStates,
  usersOf,
  withoutVolatile,
} from "./features.ts";
import { releases } from "./list.ts";
import { clockAt, startSingleNode } from "./single-node.ts";

const here = join(root, "test/releases");
const recorded = releases.filter((release) => existsSync(join(here, release, "features.json")));

it("has the recordings", () => {
  expect(recorded).toEqual(expect.arrayContaining(["406752c1", "98d3d571", "814d362c"]));
});

// The tests of a release share its cluster. Those that only read come first.
describe.each(recorded)("release %s", (release) => {
  const shared = fileScope();
  /** Ends the further nodes and the commands of a test, which would keep using CPU time. */
  const scope = testScope();
  const features: Features = JSON.parse(readFileSync(join(here, release, "features.json"), "utf8"));
  const { secrets, leases, past } = features;
  let folder: string;
  /** Every process and client runs at the time of the recording. */
  let offsetMs: number;
  let environment: Record<string, string>;
  let client: HttpClient;
  let kv: Kvorum;

  const start = async (name: string, owner = scope): Promise<HttpClient> =>
    (await startSingleNode(owner, { folder: join(folder, name), environment })).client;
  const connect = ({ url }: HttpClient): Kvorum =>
    new Kvorum({ url, timeout: "1m", seams: { wallMs: () => Date.now() + offsetMs } });
  const commandsOf = ({ url }: HttpClient): Commands => new Commands(scope, folder, [url], { environment });
  const sendAs = (secret: string, method: string, path: string, body = ""): Promise<Response> => {
    const headers = { authorization: `Bearer ${secret}`, "content-type": "application/json" };
    return send(client, { method, path, ...(body === "" ? {} : { body }), headers });
  };

  beforeAll(async () => {
    folder = shared.folder();
    execFileSync("tar", ["-xzf", join(here, release, "features.tar.gz"), "-C", folder]);
    offsetMs = features.recordedAtMs + 1_000 - Date.now();
    environment = clockAt(Date.now() + offsetMs);
    client = await start("primary", shared);
    kv = connect(client);
  });

  it("its keys, versions, snapshot, limits, tokens, audit log and lease open after kill -9", async () => {
    const recorded = withoutVolatile(features.responses);
    expect(await readResponses(client, Object.keys(recorded))).toMatchObject(recorded);
    expect(await readStates(kv)).toEqual(features.states);
  });

  it("R69, R70: its large results and derived idempotency keys replay", async () => {
    for (const { request, response } of features.idempotent)
      expect(JSON.parse((await send(client, request)).body), request.path).toMatchObject(
        JSON.parse(response.body),
      );
  });

  it("R83: its secrets have their grants, and a revoked one is rejected", async () => {
    const statusOf = async (secret: string, keyspace: string): Promise<number> =>
      (await sendAs(secret, "GET", `/v1/ks/${keyspace}/kv/docs/a`)).status;
    expect(await statusOf(secrets.current, "default")).toBe(200);
    expect(await statusOf(secrets.replaced, "default")).toBe(200);
    expect(await statusOf(secrets.reader, "ranges")).toBe(200);
    expect(await statusOf(secrets.reader, "default")).toBe(403);
    expect(await statusOf(secrets.revoked, "ranges")).toBe(401);
  });

  it("R27, R79: its watch tokens resume with the recorded changes, and then with new ones", async () => {
    const added = new Map<string, string>();
    for (const keyspace of featureKeyspaces) {
      const { revision } = await kv.keyspace(keyspace).put("docs/~new", "new");
      added.set(keyspace, `docs/~new ${revision} put`);
    }
    for (const watch of features.watches) {
      // A plain token of a release before 0.9.0 has a first byte below 4, and so starts with "A".
      if (watch.token.startsWith("A")) {
        await expect(readChanges(kv, watch, 1)).rejects.toMatchObject({ code: "compacted" });
        continue;
      }
      const expected = [...watch.changes, added.get(watch.keyspace)];
      expect(await readChanges(kv, watch, expected.length), watch.keyspace).toEqual(expected);
    }
  });

  it("R62, R86: its leases expire, count for their owner, and can be renewed and revoked", async () => {
    await until(
      "the abandoned lease's keys are gone",
      async () => (await kv.keyspace("expiring").count({})) === 0,
    );
    await kv.admin.changeSettings({ max_leases_per_token: 1 });
    const grant = (): Promise<Response> => sendAs(secrets.current, "POST", "/v1/leases", '{"ttl":"1h"}');
    await until("the limit rejects a grant", async () => {
      const { status, body } = await grant();
      if (status === 201) await sendAs(secrets.current, "DELETE", `/v1/leases/${JSON.parse(body).id}`);
      return status === 429;
    });
    const path = `/v1/leases/${leases.held}`;
    expect((await send(client, { method: "POST", path: `${path}/renew` })).status).toBe(200);
    await kv.put("added", "added", { lease: leases.held });
    expect((await send(client, { method: "DELETE", path })).status).toBe(200);
    expect(await kv.getMany(["held", "added"])).toEqual([null, null]);
    expect(await kv.keyspace("ranges").get("held")).toBeNull();
    await until("the owner can grant a lease again", async () => (await grant()).status === 201);
  });

  it("R85: its full keyspace rejects puts until the limit is removed", async () => {
    const put = (): Promise<Response> =>
      send(client, { method: "PUT", path: "/v1/ks/limited/kv/a", body: "a" });
    expect((await put()).status).toBe(507);
    await kv.admin.changeKeyspace("limited", { max_bytes: 0 });
    await until("the keyspace accepts a put", async () => (await put()).status === 200);
  });

  it.each(featureKeyspaces)("R78, R84: its range delete in %s can be found and undone", async (keyspace) => {
    const records = await kv.admin.listAudit({ by: "ada" });
    const { action, count } =
      records.find(({ target }) => target === `keyspace=${keyspace} prefix=docs/bulk/`) ?? {};
    const selection = ["--keyspace", keyspace, "--prefix", "docs/", "--since", `${past.micros}`];
    await commandsOf(client).json("undo", ...selection, "--action", `${action}`, "--yes");
    expect(count).toBe(250);
    expect(await kv.keyspace(keyspace).count({ prefix: "docs/bulk/" })).toBe(count);
    expect((await kv.admin.listAudit())[0]).toMatchObject({ operation: "undo" });
  });

  it.each(featureKeyspaces)(
    "R91: its collection in %s can be read by index, and written",
    async (keyspace) => {
      const users = usersOf(kv.keyspace(keyspace));
      expect(await users.checkIndexes()).toEqual([]);
      expect(await users.index("email").get("robert@example.com")).toMatchObject({
        key: "bob",
        value: { age: 18 },
      });
      await expect(users.put("eve", { email: "ada@example.com", age: 1 })).rejects.toMatchObject({
        code: "duplicate",
      });
      await users.put("eve", { email: "bob@example.com", age: 20 });
      await users.put("ada", { email: "ada@example.com", age: 5 });
      const byAge = await users.index("age").scan({}).toArray();
      expect(byAge.map(({ key }) => key)).toEqual(["ada", "bob", "eve"]);
      expect(await users.checkIndexes()).toEqual([]);
    },
  );

  it.each(featureKeyspaces)("R92: its queue in %s keeps its ids, and runs each due job", async (keyspace) => {
    const view = kv.keyspace(keyspace);
    const mails = mailsOf(view);
    expect(await mails.counts()).toEqual({ waiting: 1, delayed: 1, active: 1, failed: 1 });
    expect(await mails.add("again", { id: "waiting" })).toMatchObject({ added: false });
    expect(await mails.retry("failed")).toBe(true);
    // The deletion stands for the expiry of the dead worker's keys.
    for await (const { key } of view.scan({ prefix: "queues/" }))
      if (key.includes("/workers/")) await view.delete(key);
    const ran: unknown[] = [];
    const stop = new AbortController();
    const working = mails.work(({ value }) => void ran.push(value), { signal: stop.signal, backoff: "1ms" });
    await until("three jobs have run", () => ran.length === 3).finally(() => stop.abort());
    await working;
    expect(ran.sort()).toEqual(["active", "failed", "waiting"]);
    expect(await mails.counts()).toEqual({ waiting: 0, delayed: 1, active: 0, failed: 0 });
  });

  it("R81: its archive restores a past time and its end into a new cluster", async () => {
    const fresh = await start("fresh");
    const freshKv = connect(fresh);
    await commandsOf(fresh).json("restore", "archive", "--at", `${past.micros}`);
    expect(await readStates(freshKv)).toEqual(past.states);
    await commandsOf(fresh).json("restore", "archive", "--overwrite", "--yes");
    expect(await readStates(freshKv)).toEqual(features.states);
  });

  it("R96: its archive continues with encryption, and restores the times before and after", async () => {
    const archive = join(folder, "encrypted");
    const source = [archive, "--encryption-key-file", join(folder, "backup.key")];
    writeFileSync(join(folder, "backup.key"), keyFileOf(oldKey));
    cpSync(join(folder, "archive"), archive, { recursive: true });
    const commands = commandsOf(client);
    const archiver = commands.start("encrypting", ["backup", ...source, "--follow"]);
    const { revision } = await kv.put("docs/encrypted", "encrypted");
    await until("the write is archived without a gap", async () => {
      const { ranges } = await commands.json<{ ranges: RestorableRange[] }>("backup", "verify", ...source);
      return !archiver.running || ranges.some(({ from, to }) => from <= past.micros && to >= revision);
    });
    archiver.assertAlive();
    await archiver.stop();
    await expect(commands.json("backup", archive, "--follow")).rejects.toThrow("is encrypted");
    const fresh = await start("decrypted");
    await commandsOf(fresh).json("restore", ...source, "--at", `${past.micros}`);
    expect(await readStates(connect(fresh))).toEqual(past.states);
    await commandsOf(fresh).json("restore", ...source, "--overwrite", "--yes");
    expect(await readStates(connect(fresh))).toEqual(await readStates(kv));
  });

  it("R80, R82: its archive continues without a gap, and its standby follows that and is promoted", async () => {
    const standby = await start("standby");
    const standbyKv = connect(standby);
    expect(await readStates(standbyKv)).toEqual(features.states);
    await expect(standbyKv.put("a", "a")).rejects.toMatchObject({ code: "standby" });
    commandsOf(client).start("backup", ["backup", join(folder, "archive"), "--follow"]);
    // A follower exits at a gap.
    const follower = commandsOf(standby).start("follower", ["restore", join(folder, "archive"), "--follow"]);
    const { revision } = await kv.put("docs/followed", "followed");
    const states = await readStates(kv);
    await until("the standby has every key", async () => {
      return !follower.running || isDeepStrictEqual(await readStates(standbyKv), states);
    });
    follower.assertAlive();
    await commandsOf(standby).json("promote", "--until", `${revision}`, "--yes");
    await standbyKv.put("a", "a");
  });
});
