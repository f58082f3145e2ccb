import { execFileSync } from "node:child_process";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliFixture, type MockResponse, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;
// A command that has given up can leave a request or a broken connection behind, so no tests share a server.
beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

const [since, until] = [1772366400000001, 1772366700000002];
const [sinceText, untilText] = ["2026-03-01T12:00:00.000001Z", "2026-03-01T12:05:00.000002Z"];
const ok = (body: object): MockResponse => ({ body: JSON.stringify(body) });
const respondWith = (...responses: readonly MockResponse[]): void => {
  fixture.respond = () => responses[fixture.requests.length - 1] ?? problem(400, "unexpected");
};
const actionOf = (at: number): unknown => fixture.requests[at]?.headers["kvorum-action"];

describe("undo", () => {
  const page = {
    written: 0,
    earliest: 0,
    first: since,
    until,
    resolved: until,
    action: "a",
    samples: [],
    skipped: [],
    cursor: null,
  };
  const first = ok({
    ...page,
    counts: { restored: 2 },
    samples: [{ key: "a/1", result: "restored", value: "x\u001b" }],
    cursor: "c",
  });
  const last = ok({
    ...page,
    counts: { deleted: 1, changed: 1 },
    skipped: [{ key: "a/2\n", result: "changed", value: "100", at: since }],
  });
  const argv = ["undo", "--prefix", "a/", "--since", sinceText, "--by", "ada"];

  it("previews, reverts what the preview selected, and prints the command that undoes it", async () => {
    respondWith(first, last, first, last);
    const { code, out, err } = await fixture.kvorum(argv, { answer: "y" });
    expect([code, out]).toEqual([
      7,
      `skipped (changed): a/2\\n, which at ${sinceText} was 100\nrestored 2 keys, deleted 1, skipped 1\n`,
    ]);
    expect(err).toContain("  2 to restore\n    a/1 = x\\x1b\n    …\n  1 to delete\n");
    expect(err).toContain(`kvorum undo --prefix a/ --since ${untilText} --action ${actionOf(2)}\n`);
    expect(actionOf(3)).toBe(actionOf(2));
    expect(fixture.requests.map(({ url }) => url).slice(1, 3)).toEqual([
      `/v1/undo?prefix=a%2F&since=${since}&by=ada&dry_run=true&cursor=c`,
      `/v1/undo?prefix=a%2F&since=${since}&until=${until}&by=ada`,
    ]);
  });

  it.each([
    { name: "no terminal", more: [], given: {}, code: 2 },
    { name: "no", more: [], given: { answer: "n" }, code: 1 },
    { name: "--dry-run", more: ["--dry-run", "--yes"], given: {}, code: 0 },
  ])("writes nothing: $name", async ({ more, given, code }) => {
    respondWith(first, last);
    expect(await fixture.kvorum([...argv, ...more], given)).toMatchObject({ code });
    expect(fixture.requests.map(({ url }) => url.includes("dry_run=true"))).toEqual([true, true]);
  });

  it("takes the start of an action from the preview, and prints JSON", async () => {
    respondWith(last, last);
    const { out } = await fixture.kvorum(["undo", "--all", "--action", "delete-1", "--yes", "--json"]);
    expect(fixture.requests[1]?.url).toContain(`since=${since}&until=${until}`);
    expect(
      out
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line)),
    ).toMatchObject([
      { result: "changed" },
      { counts: { deleted: 1 }, undo: expect.stringContaining("--all") },
    ]);
  });

  const many = ok({ ...page, counts: { restored: 9_000 } });
  const some = (restored: number, more: object = {}): MockResponse =>
    ok({ ...page, counts: { restored }, written: restored, cursor: "c", ...more });
  const compacted = problem(410, "compacted", { outcome: "not_applied" });
  const timeout = problem(504, "timeout", { outcome: "unknown", retryable: true });

  it("says how far it came after a failure, and how to continue", async () => {
    respondWith(many, some(2, { written: 194 }), compacted);
    const { code, err } = await fixture.kvorum([...argv, "--yes"]);
    expect([code, fixture.requests.length]).toEqual([6, 3]);
    expect(err).toContain(
      `reverted 194 of 9000 keys so far\n  to continue: kvorum undo --prefix a/ --since ${sinceText} --until ${untilText} --by ada\n  to undo this undo`,
    );
  });

  it("R139: repeats a page beyond the timeout of one request, with the same action and cursor", async () => {
    fixture.respond = () => {
      const { length } = fixture.requests;
      if (length < 3) return length === 1 ? many : some(3_000);
      if (length > 5) return some(6_000, { written: 0, cursor: null });
      fixture.pass(6_000);
      return timeout;
    };
    const { code, out } = await fixture.kvorum([...argv, "--yes"]);
    expect([code, out]).toEqual([0, "restored 9000 keys, deleted 0, skipped 0\n"]);
    const repeats = fixture.requests.slice(2).map(({ url }, at) => [url, actionOf(at + 2)]);
    expect(repeats).toEqual(Array(4).fill([expect.stringContaining("cursor=c"), actionOf(1)]));
  });

  it.each([
    ["counts them in key history", some(3_000, { cursor: null }), "reverted 3000 of 9000 keys so far"],
    ["finds none", problem(404, "not_found"), "reverted 0 of 9000 keys so far"],
    ["gives no count that it does not know", compacted, "may have reverted some of 9000 keys"],
  ])("R139: after writes without a response and Ctrl-C, it %s", async (_, recount, text) => {
    fixture.respond = () => {
      if (fixture.requests.length !== 2) return fixture.requests.length === 1 ? many : recount;
      fixture.stop();
      return some(0, { in_doubt: 3_000 });
    };
    const { code, err } = await fixture.kvorum([...argv, "--yes"]);
    expect([code, err]).toEqual([6, expect.stringContaining(text)]);
    expect(fixture.requests[2]?.url).toContain(`since=${until}&action=${actionOf(1)}&dry_run=true`);
  });

  it("exits with 3 if the action matches nothing", async () => {
    respondWith(problem(404, "not_found", { outcome: "not_applied" }));
    expect(await fixture.kvorum(["undo", "--all", "--action", "a", "--yes"])).toMatchObject({ code: 3 });
  });

  it("names the index keys that its counts omit", async () => {
    const records = some(161, { index_keys: 379, cursor: null });
    respondWith(records, records);
    const { out, err } = await fixture.kvorum([...argv, "--yes"]);
    expect(out).toBe("restored 161 keys, deleted 0, skipped 0; 379 index keys followed the records\n");
    expect(err).toContain("  and 379 index keys of collections");
  });

  it("shows its progress on a terminal after a second", async () => {
    fixture.respond = () => {
      fixture.pass(1_500);
      return [many, some(3_000), some(6_000, { cursor: null })][fixture.requests.length - 1] ?? compacted;
    };
    const { err } = await fixture.kvorum([...argv, "--yes"], { terminal: true });
    expect(err).toMatch(/previewed 0 keys.*undone 3000 of 9000 keys/s);
  });

  it.each([
    ["a!records/1", "outside", "--prefix 'NAME!'"],
    ["a!records/1", "index", "call dropIndex, repeat the undo, and call buildIndex"],
    ["a!records/1", "duplicate", "change or delete the records"],
    ["a/1", "changed", "kvorum put or kvorum incr"],
    ["a/1", "linked", "resolve the other skipped keys"],
    ["a/1", "expired", "a new TTL"],
    ["a/1", "lease", "without that lease"],
  ])("R139: if its only key %s is %s, it exits with 7 and names the remedy", async (key, result, text) => {
    const skipped = ok({ ...page, counts: { [result]: 1 }, skipped: [{ key, result }] });
    respondWith(skipped, skipped);
    const { code, out, err } = await fixture.kvorum([...argv, "--yes"]);
    expect([code, out]).toEqual([7, `skipped (${result}): ${key}\nrestored 0 keys, deleted 0, skipped 1\n`]);
    expect(err).toContain(text);
  });

  it.each([
    [{ at: since, absent: true }, `, which at ${sinceText} was absent`],
    [{ at: since }, `, which at ${sinceText} was a value too long to show`],
  ])("describes an earlier state without a value: %j", async (earlier, text) => {
    const skipped = ok({
      ...page,
      counts: { changed: 1 },
      skipped: [{ key: "k", result: "changed", ...earlier }],
    });
    respondWith(skipped, skipped);
    expect((await fixture.kvorum([...argv, "--yes"])).out).toContain(`skipped (changed): k${text}\n`);
  });

  it("R77: says what the window keeps it from reverting", async () => {
    const tight = ok({ ...page, counts: { restored: 1 }, earliest: since, near_limit: true });
    respondWith(tight, problem(410, "compacted", { outcome: "not_applied", earliest: until }));
    const { err } = await fixture.kvorum(["undo", "--all", "--action", "a", "--yes"]);
    expect(err).toContain(`Key history starts at ${sinceText}; any earlier changes of this action are not`);
    expect(err).toContain("a shard is near history_keep_bytes");
    expect(err).toContain(`left in the window: kvorum undo --all --since ${untilText} --until ${untilText}`);
  });

  it("does not warn of earlier changes if the window has all", async () => {
    respondWith(ok({ ...page, counts: { restored: 1 }, earliest: since, complete: true }));
    expect(await fixture.kvorum(["undo", "--all", "--action", "a", "--dry-run"])).toMatchObject({
      code: 0,
      err: "",
    });
  });

  it("names the start of the window if --since is before it", async () => {
    respondWith(problem(410, "compacted", { outcome: "not_applied", earliest: until }));
    const { code, err } = await fixture.kvorum(argv);
    const hint = `from then on: kvorum undo --prefix a/ --since ${untilText} --by ada\n`;
    expect([code, err]).toEqual([1, expect.stringContaining(hint)]);
  });

  it("names both times if --since and --until are swapped", async () => {
    expect(await fixture.kvorum(["undo", "k", "--since", untilText, "--until", sinceText])).toMatchObject({
      code: 2,
      err: expect.stringContaining(`--until (${sinceText}) is before --since (${untilText})`),
    });
  });

  it("exits with 4 if a transaction is reverted in part, and with 2 for a start in the future", async () => {
    respondWith(last, ok({ ...page, counts: { partial: 1 } }), ok({ ...page, until: since - 1, counts: {} }));
    expect((await fixture.kvorum([...argv, "--yes"])).code).toBe(4);
    expect(await fixture.kvorum(argv)).toMatchObject({ code: 2, err: expect.stringContaining("future") });
  });
});

describe("del --prefix in a keyspace with history", () => {
  const page = { deleted: 2, action: "a", since, until };

  it("prints the command that undoes it, quoted for the shell and without the token", async () => {
    respondWith(ok({ ...page, cursor: null }));
    const prefix = "-it's $HOME `id`";
    const { err } = await fixture.kvorum([
      "del",
      `--prefix=${prefix}`,
      "--keyspace",
      "app",
      "--token",
      "secret",
      "--yes",
    ]);
    const words = execFileSync("sh", ["-c", err.replace("To undo this: kvorum", "printf '%s\\n'")], {
      encoding: "utf8",
    });
    expect(words.trim().split("\n")).toEqual([
      "undo",
      `--prefix=${prefix}`,
      "--since",
      sinceText,
      "--until",
      untilText,
      "--action",
      actionOf(0),
      "--keyspace",
      "app",
    ]);
  });

  it("prints it after Ctrl-C, and after a first request with an unknown outcome", async () => {
    fixture.respond = () => {
      fixture.stop();
      return fixture.requests.length === 1 ? ok({ ...page, cursor: "c" }) : "hang up";
    };
    for (const at of [0, 1]) {
      const { code, err } = await fixture.kvorum(["del", "--prefix", "a/", "--yes"]);
      expect([code, fixture.requests.filter(({ url }) => url.includes("cursor"))]).toEqual([6, []]);
      expect(err).toContain(`kvorum undo --prefix a/ --action ${actionOf(at)}\n`);
    }
  });

  it.each([
    [ok({}), "can revert this"],
    [problem(410, "compacted"), "so this cannot be undone"],
  ])("says before the confirmation whether it can be undone", async (response, text) => {
    respondWith(response);
    const { code, err } = await fixture.kvorum(["del", "--prefix", "a/"], { terminal: true, answer: "n" });
    expect([code, err]).toEqual([1, expect.stringContaining(text)]);
    expect(fixture.requests.map(({ url }) => url)).toEqual([expect.stringContaining("dry_run=true")]);
  });

  it.each([
    [problem(404, "not_found"), "can revert this"],
    [problem(410, "compacted"), "so this cannot be undone"],
    [problem(403, "forbidden"), "cannot be undone unless"],
  ])("says so also without a terminal, where it requires --yes", async (response, text) => {
    respondWith(response);
    const { code, err } = await fixture.kvorum(["del", "--prefix", "a/"]);
    expect([code, err]).toEqual([2, expect.stringMatching(`${text}.*\n.*confirm with --yes`)]);
  });
});
