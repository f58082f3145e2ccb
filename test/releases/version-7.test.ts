// @module-tag slow
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import type { HttpClient } from "../support/client/http.ts";
import { Commands } from "../support/launcher/commands.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { send } from "./contents.ts";
import { readStates } from "./features.ts";
import { releases } from "./list.ts";
import { clockAt, startSingleNode } from "./single-node.ts";
import { changedSettings, postsOf, rate, type Version7, writeKeyFile } from "./version-7.ts";

const here = join(root, "test/releases");
const recorded = releases.filter((release) => existsSync(join(here, release, "version-7.json")));

it("has the recordings", () => {
  expect(recorded).toEqual(expect.arrayContaining(["98d3d571", "814d362c"]));
});

// The tests of a release share its cluster. Those that only read come first.
describe.each(recorded)("release %s", (release) => {
  const shared = fileScope();
  /** Ends the further nodes and the commands of a test, which would keep using CPU time. */
  const scope = testScope();
  const recording: Version7 = JSON.parse(readFileSync(join(here, release, "version-7.json"), "utf8"));
  let folder: string;
  let key: readonly string[];
  /** Every process and client runs at the time of the recording. */
  let offsetMs: number;
  let environment: Record<string, string>;
  let primary: HttpClient;
  let kv: Kvorum;

  const start = async (name: string, ...foundingFlags: string[]): Promise<HttpClient> =>
    (await startSingleNode(scope, { folder: join(folder, name), environment, foundingFlags })).client;
  const connect = ({ url }: HttpClient): Kvorum =>
    new Kvorum({
      url,
      token: recording.secret,
      timeout: "1m",
      seams: { wallMs: () => Date.now() + offsetMs },
    });
  const commandsOf = ({ url }: HttpClient): Commands => new Commands(scope, folder, [url], { environment });
  const expectRecordedState = async (client: HttpClient): Promise<void> => {
    expect(await readStates(connect(client))).toEqual(recording.states);
    expect(await client.json("/v1/admin/config")).toMatchObject(changedSettings);
    expect(await client.json("/v1/admin/tokens")).toMatchObject({ items: [{ name: "ada" }] });
  };

  beforeAll(async () => {
    folder = shared.folder();
    execFileSync("tar", ["-xzf", join(here, release, "version-7.tar.gz"), "-C", folder]);
    key = writeKeyFile(folder);
    offsetMs = recording.recordedAtMs + 1_000 - Date.now();
    environment = clockAt(Date.now() + offsetMs);
    primary = (
      await startSingleNode(shared, { folder: join(folder, "primary"), environment, foundingFlags: [] })
    ).client;
    kv = connect(primary);
  });

  it("R94: its keys and its record of the archive open after kill -9", async () => {
    await expectRecordedState(primary);
    expect(await primary.json("/v1/admin/archives")).toMatchObject({ items: [recording.archive] });
  });

  it("R61: a repeated grant returns its lease", async () => {
    const { request, response } = recording.grant;
    expect(JSON.parse((await send(primary, request)).body).id).toBe(JSON.parse(response.body).id);
  });

  it("R95, R96: its closed cluster stays closed, and is rebuilt from its encrypted archive", async () => {
    const closed = await start("closed");
    expect(await closed.json("/v1/admin/standby")).toMatchObject({ closed: true });
    await expect(commandsOf(closed).json("rebuild", "archive")).rejects.toThrow("is encrypted");
    await commandsOf(closed).json("rebuild", "archive", ...key);
    await expectRecordedState(closed);
  });

  it("R95, R96: a new cluster is rebuilt from its encrypted backup", async () => {
    const fresh = await start("fresh", "--prefer-range", "--start-closed");
    await commandsOf(fresh).json("rebuild", "backup", ...key);
    await expectRecordedState(fresh);
  });

  it("R91: its indexes with several values can be read and written", async () => {
    const posts = postsOf(kv.keyspace("ranges"));
    expect(await posts.index("tag").scan({ prefix: "r" }).toArray()).toMatchObject([{ key: "p1" }]);
    const post = { tags: ["raft"], slugs: ["on-logs"] };
    await expect(posts.put("p2", post)).rejects.toMatchObject({ code: "duplicate" });
    await posts.put("p1", post);
    expect(await posts.checkIndexes()).toEqual([]);
  });

  it("R92: its queue keeps its pause, schedule, postponed job, priorities and rate", async () => {
    const reports = kv.queue("reports");
    expect(await reports.isPaused()).toBe(true);
    expect(await reports.schedules().toArray()).toMatchObject([{ name: "digest", priority: 3 }]);
    expect(await reports.cancel("postponed")).toBe(true);
    await reports.resume();
    const ran: unknown[] = [];
    const stop = new AbortController();
    const options = { signal: stop.signal, rate, concurrency: rate.jobs };
    const working = reports.work(({ value }) => void ran.push(value), options);
    await until("the rate is used up", () => ran.length >= 3).finally(() => stop.abort());
    await working;
    expect(ran).toEqual([5, 0, -1]);
  });

  it("R82, R96: its encrypted archive continues, and its standby follows with the imported token", async () => {
    const standby = await start("standby");
    await expectRecordedState(standby);
    expect(await standby.json("/v1/admin/standby")).toMatchObject({ state: "following", contact: {} });
    const source = [join(folder, "archive"), ...key, "--follow"];
    commandsOf(primary).start("archiver", ["backup", ...source]);
    // A replayer exits at a gap.
    const replayer = commandsOf(standby).start("replayer", ["restore", ...source, "--with-configuration"]);
    await kv.put("followed", "followed");
    const standbyKv = connect(standby);
    await until("the standby has every key", async () => {
      return !replayer.running || isDeepStrictEqual(await readStates(standbyKv), await readStates(kv));
    });
    replayer.assertAlive();
  });
});
