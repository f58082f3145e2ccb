// @module-tag slow
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Cluster } from "../support/launcher/cluster.ts";
import { type CommandResult, runCommand } from "../support/launcher/command.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const scope = new Scope();
let folder: string;
let cluster: Cluster;
let url: string;

beforeAll(async () => {
  folder = scope.folder();
  const command = `#!/bin/sh\nexec "${process.execPath}" "${kvorumMain}" "$@"\n`;
  writeFileSync(join(folder, "kvorum"), command, { mode: 0o755 });
  cluster = await Cluster.startHealthy({ folder, shards: 2, defer: (end) => scope.defer(end) });
  url = cluster.clients.map(({ port }) => `http://127.0.0.1:${port}`).join(",");
});

afterAll(() => scope.end());

/** Runs a shell script with `kvorum` on the PATH. */
const shell = (script: string): Promise<CommandResult> =>
  runCommand("sh", ["-c", script], {
    folder,
    environment: { KVORUM_URL: url, PATH: `${folder}:${process.env["PATH"]}` },
  });

it("a test's command gives a slow server more than the default 5 s", async () => {
  const echo = createServer((request, response) => response.end(request.url)).listen(0, "127.0.0.1");
  scope.defer(() => void echo.close());
  await once(echo, "listening");
  const { out } = await shell(`kvorum get a --url http://127.0.0.1:${(echo.address() as AddressInfo).port}`);
  expect(Number(/timeout=(\d+)ms/.exec(out)?.[1])).toBeGreaterThan(5_000);
});

describe("pipes", () => {
  it("receive the whole value, however slowly they read", async () => {
    // A value that starts like JSON would cause a warning.
    writeFileSync(join(folder, "large"), randomBytes(2 ** 20).fill(0, 0, 1));
    const { code, out, err } = await shell(
      "kvorum put large < large && kvorum get large | cmp - large && echo same",
    );
    expect({ code, out: out.split("\n").at(-2), err }).toEqual({ code: 0, out: "same", err: "" });
  });

  it("may be closed early", async () => {
    const { out, err } = await shell("{ kvorum get large; echo $? > code; } | head -c 5 | wc -c; cat code");
    expect({ out: out.trim().split(/\s+/), err }).toEqual({ out: ["5", "0"], err: "" });
  });
});

it("a failed write to stdout is an error, but a closed reader is not", async () => {
  const { code, err } = await shell("kvorum get large > /dev/full");
  expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining("ENOSPC") });
  expect((await shell("{ kvorum get nothing 2>&1 >&3 | true; } 3>&1; kvorum get nothing 2>&-")).code).toBe(3);
});

describe("a real cluster", () => {
  it.each([
    { script: "kvorum put a/b one --content-type text/plain >&2 && kvorum get a/b", out: "one" },
    { script: "kvorum put lock me --if-absent --ttl 1h >&2 && kvorum put lock you --if-absent", code: 4 },
    { script: "kvorum get lock --json", out: /"value":"me".*"expires":"/ },
    { script: "kvorum get nothing", code: 3 },
    { script: "kvorum del nothing", out: "was absent\n" },
    { script: "kvorum incr n; kvorum incr n 5; kvorum incr n -8", out: "1\n6\n-2\n" },
    { script: "kvorum put n many >&2 && kvorum incr n", code: 1 },
    { script: "kvorum touch lock --ttl 2h", out: /^expires 20/ },
    { script: "kvorum touch nothing --ttl 2h", code: 3 },
    {
      script: `echo '{"ops":[{"put":{"key":"c","value":"3"}},{"increment":{"key":"c","by":4}}]}' | kvorum batch`,
      out: /^revision \d+\n7\n$/,
    },
    {
      script: `echo '{"ops":[{"get":{"key":"c"}},{"put":{"key":"c","value":"","if_revision":1}}]}' | kvorum batch`,
      out: /^7\nprecondition_failed/,
      code: 4,
    },
    {
      script: `echo '{"if":[{"key":"c","value":"7"}],"then":[{"delete":{"key":"c"}}]}' | kvorum txn`,
      out: "succeeded\ndeleted\n",
    },
    {
      script: `echo '{"if":[{"key":"c","exists":true}],"else":[{"get":{"key":"c"}}]}' | kvorum txn`,
      out: "did not succeed\nabsent\n",
      code: 4,
    },
    { script: "kvorum get c --keyspace nowhere", code: 3 },
  ])("$script", async ({ script, out = "", code = 0 }) => {
    const ran = await shell(script);
    expect(ran, ran.err).toMatchObject({ code });
    if (typeof out === "string") expect(ran.out).toBe(out);
    else expect(ran.out).toMatch(out);
  });
});

describe("many keys", () => {
  it("survive export and import with their values, types and expiry times", async () => {
    const { code, err } = await shell(`
      kvorum keyspaces create copy --shards 2 > made
      for i in $(seq 1 3); do kvorum put m/$i "value $i" --content-type text/plain > put; done
      head -c 1048576 /dev/urandom | kvorum put m/bytes > put
      kvorum put m/short 5 --ttl 1h > put
      kvorum export --prefix m/ > out && kvorum import --keyspace copy < out > counted
      kvorum export --keyspace copy > again`);
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect((await shell("cat counted")).out).toBe("imported 5 keys\n");
    const rows = (name: string): readonly Readonly<Record<string, unknown>>[] =>
      readFileSync(join(folder, name), "utf8")
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line));
    const kept = ({ key, value, content_type }: Readonly<Record<string, unknown>>): object => ({
      key,
      value,
      content_type,
    });
    expect(rows("again").map(kept)).toEqual(rows("out").map(kept));
    const ends = [...rows("out"), ...rows("again")].flatMap(({ expires }) =>
      expires === undefined ? [] : [Date.parse(String(expires))],
    );
    expect(ends.length).toBe(2);
    // The import sets the remaining TTL, so the two expiry times are close but not equal.
    expect(Math.abs((ends[1] ?? 0) - (ends[0] ?? 0))).toBeLessThan(60_000);
    expect(rows("out").length).toBe(5);
  });

  it("are printed as they come, and removed", async () => {
    expect(await shell("kvorum scan --prefix m/ --limit 2")).toMatchObject({
      code: 0,
      out: "m/1\tvalue 1\nm/2\tvalue 2\n",
    });
    expect((await shell("kvorum scan --prefix m/ --reverse --keys-only | head -n 2")).out).toBe(
      "m/short\nm/bytes\n",
    );
    expect(await shell("kvorum del --prefix m/")).toMatchObject({ code: 2 });
    expect((await shell("kvorum del --prefix m/ --yes; kvorum scan --prefix m/")).out).toBe(
      "deleted 5 keys\n",
    );
  });
});

/** The files of the modules that a command loads. */
async function loadedBy(...args: readonly string[]): Promise<readonly string[]> {
  const code = (text: string): string => `data:text/javascript,${encodeURIComponent(text)}`;
  const hook = code(`import { writeSync } from "node:fs";
    export const load = (url, context, next) => (writeSync(1, url + "\\n"), next(url, context));`);
  const register = code(`import { register } from "node:module"; register(${JSON.stringify(hook)});`);
  const { out } = await runCommand(process.execPath, ["--import", register, kvorumMain, ...args], {
    folder,
    environment: { KVORUM_URL: url },
  });
  return out.split("\n").filter((loaded) => loaded.startsWith("file:"));
}

it("a plain backup, like the server, loads no library for encryption or S3", async () => {
  const libraries = /\/node_modules\/(age-encryption|@aws-sdk|minio)\b/;
  const files = await loadedBy("backup", "plain-backup");
  expect(files.filter((file) => file.includes("/backup/encryption/"))).not.toEqual([]);
  expect(files.filter((file) => libraries.test(file))).toEqual([]);
  const bundle = readFileSync(join(kvorumMain, "../../node/server/bundle.cjs"), "utf8");
  expect(["age-encryption", "@aws-sdk", "minio"].filter((name) => bundle.includes(`("${name}`))).toEqual([]);
});

it("the nodes have filled Node's compile cache in the installation", () => {
  const cache = join(kvorumMain, "../../.compile-cache");
  const entries = existsSync(cache) ? readdirSync(cache, { recursive: true, encoding: "utf8" }) : [];
  const own = entries.filter((entry) => entry.startsWith(`${process.version}-`) && entry.includes("/"));
  expect(own).not.toEqual([]);
});

it("get loads no server code and no npm package", async () => {
  const files = await loadedBy("get", "nothing");
  expect(files.length).toBeGreaterThan(10);
  expect(
    files.filter(
      (file) => !/\/dist\/(cli\/|client\/|proto\/(times|responses)\.js$|node\/main\.js$)/.test(file),
    ),
  ).toEqual([]);
});

it("bench measures in a keyspace of its own, which is gone afterwards", async () => {
  const script = "kvorum bench --clients 4 --seconds 1 --json && kvorum keyspaces --json";
  const { code, out, err } = await shell(script);
  expect(code, err).toBe(0);
  const [result = "", ...keyspaces] = out.trimEnd().split("\n");
  expect(JSON.parse(result)).toMatchObject({ workload: "a", failures: 0 });
  expect(JSON.parse(result).operations).toBeGreaterThan(0);
  expect(keyspaces.filter((line) => line.includes("bench-"))).toEqual([]);
});

describe("watch", () => {
  it("prints each change or passes it to a command, and exits cleanly on a signal", async () => {
    const { code, out, err } = await shell(`
      timeout 100 kvorum watch --prefix w/ > watched & watching=$!
      timeout 100 kvorum watch w/a -- sh -c 'echo "$KVORUM_WATCH_TYPE <$(cat)>" >> ran' & running=$!
      until test -s watched && test -s ran; do kvorum put w/a 0 > first; done
      kvorum put w/a 1 --json; kvorum put w/b 2; kvorum del w/a
      until grep -q delete watched && grep -q delete ran; do sleep 0.1; done
      kill -INT $watching $running
      wait $watching && wait $running`);
    expect({ code, err }).toEqual({ code: 0, err: "" });
    expect(out).toContain("deleted");
    const watched = await shell("grep -v 'w/a.0' watched; grep -v 0 ran");
    expect(watched.out).toBe("put\tw/a\t1\nput\tw/b\t2\ndelete\tw/a\nput <1>\ndelete <>\n");
  });

  it("--initial starts with the existing keys", async () => {
    const { out } = await shell(`
      kvorum put i/1 one > first
      timeout 100 kvorum watch --prefix i/ --initial > there & watching=$!
      until test -s there; do sleep 0.1; done
      kill $watching; wait $watching; cat there`);
    expect(out).toBe("put\ti/1\tone\n");
  });

  it("resumes on another node when its own is killed, and delivers every change once", async () => {
    await shell(`
      timeout 100 kvorum watch --prefix n/ > numbers 2> lost & echo $! > pid
      until test -s numbers; do kvorum put n/0 0 > first; done`);
    const numbers = shell("for i in $(seq 1 6); do kvorum put n/$i $i || exit; done");
    await cluster.member("n1").kill();
    expect(await numbers).toMatchObject({ code: 0 });
    const watched = await shell(
      "until grep -q n/6 numbers; do sleep 0.1; done; kill $(cat pid); grep -v n/0 numbers | sort -t/ -k2n",
    );
    expect(watched.out).toBe(Array.from({ length: 6 }, (_, i) => `put\tn/${i + 1}\t${i + 1}\n`).join(""));
    expect((await shell("wc -l < lost")).out.trim()).toBe("1");
    cluster.member("n1").start();
    await cluster.member("n1").untilReady();
  });
});

it("each write is applied once, although the node that receives it is killed", async () => {
  const counted = shell("for i in $(seq 1 6); do kvorum incr once || exit; done");
  await until(
    "it counts",
    async () => (await cluster.clients[1]?.call("GET", "/v1/kv/once"))?.status === 200,
    { everyMs: 50 },
  );
  await cluster.member("n1").kill();
  expect(await counted).toEqual({
    code: 0,
    out: Array.from({ length: 6 }, (_, i) => `${i + 1}\n`).join(""),
    err: "",
  });
  cluster.member("n1").start();
  await cluster.member("n1").untilReady();
});
