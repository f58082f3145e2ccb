import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  CliFixture,
  closedUrl,
  type MockResponse,
  ndjson,
  type Outcome,
  problem,
} from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});

afterEach(() => fixture.close());

const progress = (token: string): object => ({ type: "progress", token });
const put = (key: string, revision: number): object => ({
  type: "put",
  key,
  value: `${key}!`,
  revision,
  token: `t${revision}`,
});
const gone = (key: string, revision: number): object => ({
  type: "delete",
  key,
  revision,
  token: `t${revision}`,
});

/** Serves the responses in order, and watches until the output contains `last`. */
function watchUntil(
  last: string,
  argv: readonly string[],
  ...responses: readonly MockResponse[]
): Promise<Outcome> {
  fixture.respond = () => responses[fixture.requests.length - 1] ?? problem(500, "internal");
  let out = "";
  return fixture.kvorum(["watch", ...argv], {
    onOut: (text) => {
      out += text;
      if (out.includes(last)) fixture.stop();
    },
  });
}

const urls = (): readonly string[] => fixture.requests.map(({ url }) => url);

it("prints the transactions of a watch in commit order, and when its initial state is exact", async () => {
  const time = 1_772_366_400_000_007;
  const changes = [put("a", 2), gone("b", 3)];
  const ready = { ...progress("t2"), time, ready: true };
  const first = { body: ndjson({ ...progress("t0"), time }, put("b", 1), ready) };
  const second = ndjson(ready, { type: "transaction", token: "t3", time, id: "x", changes });
  const argv = ["--order", "commit", "--initial"];
  const { out } = await watchUntil("commit", argv, first, { body: second, afterBody: "go on" });
  const at = "2026-03-01T12:00:00.000007Z";
  expect(out).toBe(`put\tb\tb!\nready\t${at}\nput\ta\ta!\ndelete\tb\ncommit\t${at}\tx\n`);
  expect(urls().at(-1)).toBe("/v1/watch?prefix=&order=commit&from=t2");
});

it.each([
  { name: "as text", argv: [], out: "put\ta\ta!\ndelete\ta\n" },
  { name: "as JSON", argv: ["--json"], out: ndjson(put("a", 1), gone("a", 2)) },
])("prints changes $name, and exits with 0 on Ctrl-C", async ({ argv, out }) => {
  const body = ndjson(progress("t0"), put("a", 1), gone("a", 2));
  expect(await watchUntil("delete", ["--prefix", "a", ...argv], { body, afterBody: "go on" })).toEqual({
    code: 0,
    out,
    err: "",
  });
  expect(urls()).toEqual(["/v1/watch?prefix=a"]);
});

it("does not reconnect after it was stopped", async () => {
  await watchUntil("put", [], { body: ndjson(put("a", 1)) });
  fixture.respond = () => ({ body: "value" });
  // These round trips give a reconnect the time to arrive.
  for (let i = 0; i < 3; i++) await fixture.kvorum(["get", "a"]);
  expect(urls().filter((url) => url.startsWith("/v1/watch"))).toHaveLength(1);
});

describe("after a lost connection", () => {
  it("resumes after the last change, and reports the loss once", async () => {
    const first = { body: ndjson(progress("t0"), put("a", 1)), afterBody: "hang up" as const };
    const last = { body: ndjson(put("a", 2)), afterBody: "go on" as const };
    const { code, out, err } = await watchUntil(
      "t2",
      ["a", "--initial", "--json"],
      first,
      problem(503, "unavailable"),
      last,
    );
    expect({ code, out }).toEqual({ code: 0, out: ndjson(put("a", 1), put("a", 2)) });
    expect(err.split("\n").length).toBe(2);
    expect(urls()).toEqual([
      "/v1/watch?key=a&initial=true",
      "/v1/watch?key=a&from=t1",
      "/v1/watch?key=a&from=t1",
    ]);
  });

  it("resumes if the server ends the stream", async () => {
    const slow = { type: "problem", code: "too_slow", detail: "read faster", token: "t1" };
    const first = { body: ndjson(put("a", 1), slow) };
    await watchUntil("t2", ["--json"], first, { body: ndjson(put("a", 2)), afterBody: "go on" });
    expect(urls()[1]).toBe("/v1/watch?prefix=&from=t1");
  });

  it.each([
    { name: "on a reconnect", second: problem(410, "compacted") },
    {
      name: "within the stream",
      second: { body: ndjson({ type: "problem", code: "compacted", detail: "because" }) },
    },
  ])("exits with 1 if its position is compacted: $name", async ({ second }) => {
    expect(await watchUntil("never", [], { body: ndjson(put("a", 1)) }, second)).toMatchObject({
      code: 1,
      err: "kvorum: compacted: because\n",
    });
  });

  it("exits with 5 if the first connection fails", async () => {
    expect(await fixture.kvorum(["watch", "--url", await closedUrl()])).toMatchObject({ code: 5 });
  });
});

describe("watch -- CMD", () => {
  let folder: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "kvorum-watch-"));
  });

  afterEach(() => rmSync(folder, { recursive: true }));

  /** Runs a script for each change; the last one stops the watch. */
  async function ran(
    script: string,
    argv: readonly string[] = [],
    body = ndjson(progress("t0"), put("a", 1), gone("b", 2), put("end", 3)),
  ): Promise<{ written: string; err: string }> {
    fixture.respond = () => ({ body, afterBody: "go on" });
    const file = join(folder, "written");
    const watching = fixture.kvorum(["watch", ...argv, "--", "sh", "-c", script, "sh", file]);
    await vi.waitFor(() => expect(readFileSync(file, "utf8")).toContain("end"), { timeout: 20_000 });
    fixture.stop();
    const { code, err } = await watching;
    expect(code).toBe(0);
    return { written: readFileSync(file, "utf8"), err };
  }

  it("runs it for each change, in order, with the value on stdin", async () => {
    const { written } = await ran(
      'echo "$KVORUM_WATCH_TYPE $KVORUM_WATCH_KEY $KVORUM_WATCH_REVISION <$(cat)>" >> "$1"',
    );
    expect(written).toBe("put a 1 <a!>\ndelete b 2 <>\nput end 3 <end!>\n");
  });

  it("passes the event with --json", async () => {
    expect((await ran('cat >> "$1"', ["--json"])).written).toBe(
      ndjson(put("a", 1), gone("b", 2), put("end", 3)),
    );
  });

  it("runs it once for each transaction, with the event on stdin, and once when the initial state is exact", async () => {
    const changes = [put("a", 9), gone("end", 10)];
    const transaction = { type: "transaction", token: "t3", time: 9, id: "x", changes };
    const ready = { ...progress("t2"), time: 8, ready: true };
    const { written } = await ran(
      'echo "$KVORUM_WATCH_TYPE,$KVORUM_WATCH_KEY,$KVORUM_WATCH_TIME,$KVORUM_WATCH_ID <$(cat)>" >> "$1"',
      ["--order", "commit", "--initial"],
      ndjson({ ...progress("t0"), time: 7 }, put("a", 1), ready, transaction),
    );
    expect(written).toBe(`put,a,, <a!>\nready,,8, <>\ntransaction,,9,x <${JSON.stringify(transaction)}>\n`);
  });

  it("reports a failure, and continues with the next change", async () => {
    const { err } = await ran('echo $KVORUM_WATCH_KEY >> "$1"; test $KVORUM_WATCH_KEY != a || exit 3');
    expect(err).toBe("kvorum: sh exited with code 3\n");
  });

  it("terminates a running program when it is stopped", async () => {
    await ran('echo $KVORUM_WATCH_KEY >> "$1"; test $KVORUM_WATCH_KEY != end || exec sleep 60');
  });

  it("exits with 1 if the program does not exist", async () => {
    fixture.respond = () => ({ body: ndjson(put("a", 1)), afterBody: "go on" });
    const { code, err } = await fixture.kvorum(["watch", "--", join(folder, "none")]);
    expect(code).toBe(1);
    expect(err).toContain("ENOENT");
  });
});
