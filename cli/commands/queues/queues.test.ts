// @module-tag slow
import { afterAll, beforeAll, expect, it } from "vitest";
import { bytes, Kvorum } from "#client";
import { QueueDirectory } from "#client/internal";
import { ServedCluster } from "#node/served-cluster";
import { CliFixture, closedUrl, type Given, type Outcome, problem } from "../../testing/fixture.ts";

const cluster = new ServedCluster("hash", 1, 1);
let cli: CliFixture;
let url: string;
let kv: Kvorum;

beforeAll(async () => {
  // Clients take the time of their idempotency keys from the `Date` header, which is real.
  cluster.clock.wallMicros = () => 1_000 * Date.now();
  [cli, url] = await Promise.all([CliFixture.open(), cluster.listen()]);
  kv = new Kvorum(url);
});

afterAll(async () => {
  cli.close();
  await cluster.close();
});

function queues(words: string | readonly string[], given: Given = {}): Promise<Outcome> {
  const argv = ["queues", ...(typeof words === "string" ? words.split(" ").filter(Boolean) : words)];
  return cluster.settled(
    cli.kvorum(argv, { ...given, environment: { KVORUM_URL: url, ...given.environment } }),
  );
}

const rowsOf = ({ out }: Outcome): { id: string; name: string }[] =>
  out
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));

const countsOf = async (name: string) => rowsOf(await queues(["show", name, "--json"]))[0];

/** Adds jobs, and lets a worker fail each with its payload as the message. */
async function fail(name: string, ids: readonly string[], payload = "boom", partitions = 1): Promise<void> {
  const queue = kv.queue(name, undefined, { partitions });
  await cluster.settled(Promise.all(ids.map((id) => queue.add(payload, { id, attempts: 1 }))));
  const stop = new AbortController();
  let left = ids.length;
  const handler = (): never => {
    if (--left === 0) stop.abort();
    throw new Error(payload);
  };
  await cluster.settled(queue.work(handler, { signal: stop.signal, concurrency: 8, ttl: "1d" }));
}

it("lists each queue once with its counts, past a large queue and past keys of no queue", async () => {
  const foreign = ["x", "%zz/0}/a", "a b/0}/a", "a/b"].map((key) => [`queues/{${key}`, ""] as const);
  const large = kv.queue("large", undefined, { partitions: 2 });
  await cluster.settled(large.add(0));
  await cluster.settled(
    Promise.all([
      ...Array.from({ length: 119 }, (_, i) => large.add(i)),
      kv.queue("large-2").add(1, { delay: "1d" }),
      kv.queue("a/b}").add(1),
      kv.queue("own", bytes, { prefix: "app/" }).add(Uint8Array.of(1)),
      kv.putMany(foreign),
    ]),
  );
  const listed = await queues("");
  expect(listed.err).toBe("Queues with a prefix exist: list them with --prefix app/\n");
  expect(listed.out).toBe(
    [
      "QUEUE    WAITING  DELAYED  ACTIVE  FAILED  SCHEDULES  STATE",
      "a/b}           1        0       0       0          0  open",
      "large-2        0        1       0       0          0  open",
      "large        120        0       0       0          0  open\n",
    ].join("\n"),
  );
  expect(rowsOf(await queues("--prefix app/ --json"))).toEqual([
    { name: "own", waiting: 1, delayed: 0, active: 0, failed: 0, schedules: 0, paused: false },
  ]);
});

it("continues a listing of names at its cursor", async () => {
  const directory = new QueueDirectory(kv);
  const first = await cluster.settled(directory.names(2));
  const rest = await cluster.settled(directory.names(2, first.cursor ?? ""));
  expect([first.items, rest]).toEqual([["a/b}", "large-2"], { items: ["large"], cursor: null }]);
});

it("pages through the failed jobs of all partitions, and retries and removes them", async () => {
  const ids = [..."abcdefg"];
  await fail("paged", ids, "boom", 3);
  const listed = rowsOf(await queues("failed paged --json"));
  expect(listed.find(({ id }) => id === "a")).toEqual({
    id: "a",
    attempts: 1,
    priority: 0,
    error: "Error: boom",
    stack: expect.stringContaining("at handler"),
    failed_at: expect.stringMatching(/^\d{4}-.*Z$/),
    value: "boom",
    content_type: expect.stringContaining("text/plain"),
  });
  const paged = [];
  for (let more: string | undefined = ""; more !== undefined;) {
    const page = await queues(`failed paged --json --limit 2 ${more}`);
    expect(rowsOf(page).length).toBeLessThanOrEqual(2);
    paged.push(...rowsOf(page));
    more = /--cursor \S+/.exec(page.err)?.[0];
  }
  expect([paged, paged.map(({ id }) => id).sort()]).toEqual([listed, ids]);

  expect(await queues("retry paged a a z")).toEqual({
    code: 3,
    out: "retried 1 job\n",
    err: "kvorum: no failed job has the id z\n",
  });
  expect((await queues("rm paged b c --json")).out).toBe('{"removed":2,"missing":[]}\n');
  expect((await queues("rm paged --all")).err).toContain("confirm with --yes");
  expect((await queues("rm paged --all", { answer: "n" })).code).toBe(1);
  expect(await countsOf("paged")).toMatchObject({ waiting: 1, failed: 4 });
  expect((await queues("rm paged --all --yes")).out).toBe("removed 4 jobs\n");
  expect(await countsOf("paged")).toMatchObject({ waiting: 1, failed: 0 });
});

it("escapes control characters in names, ids, errors and payloads", async () => {
  const text = "a\x1b[2J\nb";
  await fail(text, [text], text);
  const shown = "a\\x1b[2J\\nb";
  expect((await queues(["failed", text])).out.replace(/\d{4}-\S+Z/, "TIME")).toBe(
    `${shown}\n  failed   TIME, at attempt 1\n  error    Error: ${shown}\n  payload  ${shown}\n`,
  );
  const found = (await queues(["get", text, text])).out;
  expect([found.includes("\x1b"), found]).toEqual([
    false,
    expect.stringMatching(/state +failed.*stack .*at handler/s),
  ]);
  expect((await queues(["show", text])).out).toContain(`\n${shown}  `);
  expect((await queues(["retry", text, "--all"])).out).toBe("retried 1 job\n");
  expect(await countsOf(text)).toMatchObject({ waiting: 1, failed: 0 });
});

it("pauses and resumes a queue, and shows its schedules", async () => {
  const queue = kv.queue("timed", undefined, { cron: () => new Date("2100-01-01") });
  await cluster.settled(queue.schedule("digest", "a", { every: "150s", priority: -2 }));
  await cluster.settled(queue.schedule("yearly", "b", { cron: "0 0 1 1 *", attempts: 3 }));
  expect((await queues("pause timed")).out).toBe("paused the queue timed in keyspace default\n");
  expect(await cluster.settled(queue.isPaused())).toBe(true);
  expect((await queues("show timed")).out).toMatch(/ 2 {2}paused\n$/);
  expect((await queues("schedules timed")).out.replace(/20\S{22}/, "2000-00-00T00:00:00.000Z")).toBe(
    [
      "SCHEDULE  WHEN             NEXT                      PRIORITY  ATTEMPTS",
      "digest    every 150s       2000-00-00T00:00:00.000Z        -2        10",
      "yearly    0 0 1 1 * (UTC)  2100-01-01T00:00:00.000Z         0         3\n",
    ].join("\n"),
  );
  expect(rowsOf(await queues("schedules timed --json"))[0]).toMatchObject({ every_ms: 150_000, value: "a" });
  expect((await queues("resume timed --json")).out).toBe('{"name":"timed","paused":false}\n');
  expect(await countsOf("timed")).toMatchObject({ paused: false, schedules: 2 });
  expect(await queues("pause typo")).toMatchObject({ code: 3 });
});

it("finds jobs by their ids, and cancels only those that have not run", async () => {
  await fail("found", ["failed"]);
  await cluster.settled(kv.queue("found").add({ to: "ada" }, { id: "a", priority: 5, delay: "1d" }));
  expect((await queues("get found a")).out.replace(/\d{4}-\S+Z/, "TIME")).toBe(
    'a\n  state    delayed\n  attempt  1 of 10\n  priority 5\n  payload  {"to":"ada"}\n  due      TIME\n',
  );
  const found = await queues("get found a none failed --json");
  expect(found).toMatchObject({ code: 3, err: expect.stringContaining("no job has the id none") });
  expect(rowsOf(found)).toMatchObject([
    { id: "a", state: "delayed", priority: 5, due_at: expect.any(String), content_type: "application/json" },
    { id: "failed", state: "failed", error: "Error: boom", value: "boom" },
  ]);
  expect(await queues("cancel found a failed")).toEqual({
    code: 3,
    out: "cancelled 1 job\n",
    err: "kvorum: no waiting or delayed job has the id failed\n",
  });
  expect(await countsOf("found")).toMatchObject({ delayed: 0, failed: 1 });
});

it.each<[string, string, Given?]>([
  ["get q", "give the ids"],
  ["cancel q", "give the ids", { environment: { KVORUM_ALL: "1" } }],
  ["cancel q --all", "does not apply"],
  ["pause", "missing queue"],
  ["pause q r", "too many"],
  ["rm q", "or --all"],
  ["retry q", "or --all"],
  ["rm --all --yes", "missing queue"],
  ["rm q a --all --yes", "not both"],
  ["rm q --yes", "command line", { environment: { KVORUM_ALL: "1" } }],
  ["rm q --all --yes", "KVORUM_KEYSPACE", { environment: { KVORUM_KEYSPACE: "" } }],
  ["rm q --all --yes", "KVORUM_PREFIX", { environment: { KVORUM_PREFIX: "" } }],
  ["rm q --all --yes --prefix=", "--prefix is empty"],
  ["rm q a --limit 1", "does not apply"],
  [`rm q a ${"x".repeat(129)}`, "128 characters"],
  [`failed ${"x".repeat(129)}`, "128 characters"],
])("queues %s sends nothing", async (line, names, given) => {
  const outcome = await cli.kvorum(["queues", ...line.split(" ")], given);
  expect([outcome, cli.requests]).toMatchObject([{ code: 2, err: expect.stringContaining(names) }, []]);
});

it("fails as other commands do", async () => {
  const says = (code: number, text: string) => ({ code, out: "", err: expect.stringContaining(text) });
  expect(await queues("failed typo")).toEqual(says(3, "typo in keyspace default does not exist"));
  expect(await queues("--keyspace typo")).toEqual(says(3, "no_such_keyspace"));
  expect(await queues("failed large --cursor x")).toEqual(says(2, "cursor"));
  expect(await cli.kvorum(["queues", "--url", await closedUrl()])).toEqual(says(5, "is a cluster running"));
  cli.respond = () => problem(403, "forbidden");
  expect(await cli.kvorum(["queues", "--token", "secret"])).toEqual(says(1, "forbidden"));
  expect(cli.requests.splice(0)).toMatchObject([{ headers: { authorization: "Bearer secret" } }]);
});

it("fails with 1 at an address without the client's routes, and with 2 for an unreadable CA", async () => {
  const misdirected = await queues(["--url", `${url}/typo`]);
  expect(misdirected).toMatchObject({ code: 1, err: expect.stringContaining("GET /v1/scan") });
  expect(misdirected.err).not.toContain("invalid");
  expect(await queues("--tls-ca none")).toMatchObject({ code: 2, err: expect.stringContaining("--tls-ca") });
});

it("says how many jobs were changed before a failure", async () => {
  await fail("partial", ["a", "b"]);
  const { router } = cluster.front;
  const execute = router.execute.bind(router);
  let writes = 0;
  const rejection = {
    kind: "failed",
    code: "keyspace_full",
    detail: "full",
    outcome: "not_applied",
  } as const;
  router.execute = (intent, done) =>
    ++writes === 2 ? done({ ...rejection, attempts: 1 }) : execute(intent, done);
  const { code, err } = await queues("retry partial a b");
  router.execute = execute;
  expect([code, err]).toEqual([6, expect.stringMatching(/keyspace_full.*retried 1 job before the failure/s)]);
  expect(await countsOf("partial")).toMatchObject({ waiting: 1, failed: 1 });
});

it("rm frees a job's id, and removes a job whose id is not stored", async () => {
  await fail("freed", ["a", "b"]);
  await cluster.settled(kv.delete("queues/{freed/0}/ids/b"));
  expect((await queues("rm freed a b --json")).out).toBe('{"removed":2,"missing":[]}\n');
  expect(await cluster.settled(kv.queue("freed").add(1, { id: "a" }))).toMatchObject({ added: true });
});
