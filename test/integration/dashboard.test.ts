// @module-tag slow
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { afterEach, beforeAll, expect, it } from "vitest";
import { Kvorum, text } from "#client";
import { losingResponses, Questions, untilFocused } from "../support/browser.ts";
import { launchChromium } from "../support/launcher/chromium.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const shards = 8;
const markup = "<img src=x onerror=alert(1)>";
let cluster: Cluster;
let browser: Browser;
let origin: string;
let kv: Kvorum;
let page: Page;
let questions: Questions;
/** Policy violations, script errors, dialogs and requests to other origins. */
const offences: string[] = [];
/** The requests of the page other than GET. */
const changes: string[] = [];
const firstLoad: Promise<number>[] = [];

beforeAll(async () => {
  const folder = scope.folder();
  const tokens = join(folder, "tokens");
  writeFileSync(tokens, "root-secret ops:admin\nread-secret read\napp-secret write app/\n");
  const environmentOf = () => ({ environment: { KVORUM_TOKEN_FILE: tokens } });
  [cluster, browser] = await Promise.all([
    Cluster.start({ folder, shards, hasHistory: false, environmentOf, defer: (end) => scope.defer(end) }),
    launchChromium(),
  ]);
  scope.defer(() => browser.close());
  await Promise.all(cluster.members.map((member) => member.untilReady()));
  origin = `http://127.0.0.1:${cluster.member("n1").client.port}`;
  kv = new Kvorum({ url: origin, token: "root-secret" });
  await until("all shards are healthy", async () => (await kv.admin.getCluster()).shards.healthy === shards);

  page = await browser.newPage({ timezoneId: "Asia/Kolkata" });
  page.setDefaultTimeout(60_000);
  page.on("console", (message) => {
    if (/Content Security Policy|Trusted/i.test(message.text())) offences.push(message.text());
  });
  page.on("pageerror", (error) => offences.push(error.message));
  questions = new Questions(page, offences);
  page.on("request", (request) => {
    if (!request.url().startsWith(`${origin}/`)) offences.push(request.url());
    if (request.method() !== "GET") changes.push(`${request.method()} ${request.url()}`);
  });
  page.on("requestfinished", (request) => {
    if (request.resourceType() !== "fetch")
      firstLoad.push(request.sizes().then((sizes) => sizes.responseBodySize));
  });
  await page.goto(origin);
});

afterEach(() => expect(offences.splice(0)).toEqual([]));

const button = (name: string): Locator => page.getByRole("button", { name, exact: true });
const region = (name: string): Locator => page.getByRole("region", { name, exact: true });
const see = (text: string | RegExp, within: Page | Locator = page): Promise<void> =>
  within.getByText(text).first().waitFor();
const open = (name: string): Promise<void> =>
  page.getByRole("navigation", { name: "Pages" }).getByText(name).click();

async function signIn(token: string): Promise<void> {
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
}

async function switchTo(token: string): Promise<void> {
  await open("Access");
  await button("Sign out").click();
  await signIn(token);
  await region("Your token").waitFor();
}

async function confirm(label: string, verb: string): Promise<void> {
  await button(label).click();
  await page.getByRole("dialog").getByRole("button", { name: verb }).click();
}

it("asks for a token, and then gives the verdict", async () => {
  await signIn("wrong");
  await see("The server does not know that token.");
  await signIn("root-secret");
  await see("Healthy. You can lose 1 node.", region("Verdict"));
  expect(await region("Nodes").getByRole("link").allTextContents()).toEqual(
    expect.arrayContaining(["n1", "n2", "n3"]),
  );
});

it("the first load is under 300 KB, under a strict policy", async () => {
  const sizes = await Promise.all(firstLoad);
  expect(sizes.length).toBeGreaterThanOrEqual(3);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(300_000);
  const response = await fetch(origin, { headers: { accept: "text/html", "accept-encoding": "br" } });
  expect(response.headers.get("content-encoding")).toBe("br");
  expect(response.headers.get("content-security-policy")).toMatch(
    /^default-src 'none'.*frame-ancestors 'none'/,
  );
  expect(response.headers.get("content-security-policy")).not.toContain("unsafe");
});

it("a key and a value that are markup stay text", async () => {
  await kv.put(markup, `<script>alert(2)</script>${markup}`);
  await open("Data");
  await region("Keys").getByText(markup).click();
  expect(await page.getByLabel("Stored value").inputValue()).toBe(`<script>alert(2)</script>${markup}`);
  expect(await region("Value").getByRole("heading").textContent()).toBe(markup);
  await see(/^Modified\d\d:\d\d:\d\d UTC[-+\d:]*$/, region("Value"));
  expect(await page.locator("main img, main script").count()).toBe(0);
});

it("groups keys by a delimiter, so that a large prefix hides no later key", async () => {
  const many = Array.from({ length: 200 }, (_, i) => `users/${1_000 + i}`);
  const keys = [...many, "users/admins/ada", `v${markup}/1`, "zone:a", "zone:b"];
  await kv.putMany(keys.map((key) => [key, 1]));
  const listed = async (last: string): Promise<string[]> => {
    const names = region("Keys").getByRole("listitem").locator(".mono");
    await names.getByText(last, { exact: true }).waitFor();
    return await names.allTextContents();
  };
  await button("Reload").click();
  expect(await listed("zone:b")).toEqual([markup, "users/", `v${markup}/`, "zone:a", "zone:b"]);
  await region("Keys").getByRole("link", { name: "users/", exact: true }).click();
  expect(await listed("users/1049")).toEqual(many.slice(0, 50));
  await button("Next").click();
  await listed("users/1099");
  await page.getByLabel("Group by").selectOption(":");
  expect(await listed("users/1049")).toEqual(many.slice(0, 50));
  await kv.deleteMany(many);
  await region("Keys").getByText("All keys").click();
  expect(await listed("zone:")).toEqual([markup, "users/admins/ada", `v${markup}/1`, "zone:"]);
  await page.getByLabel("Group by").selectOption("nothing");
  expect(await listed("zone:b")).toEqual([markup, ...keys.slice(many.length)]);
  await kv.deleteMany(keys);
  await page.getByLabel("Group by").selectOption("/");
});

it("edits a key by compare-and-swap, and never overwrites a change unseen", async () => {
  await kv.put("app/config", { limit: 1 }, { ttl: "1h" });
  await page.getByLabel("Prefix", { exact: true }).fill("app/");
  await page.keyboard.press("Enter");
  await region("Keys").getByText("app/config").click();
  await page.getByLabel("Follow changes").check();
  await see("live", region("Changes"));
  await button("Edit").click();
  await page.getByLabel("New value").fill('{"limit":2}');
  await button("Save").click();
  await page.getByLabel("Stored value").waitFor();
  expect(await kv.get("app/config")).toMatchObject({ value: { limit: 2 }, expires: expect.any(Date) });

  await until("the new value is shown", async () =>
    (await page.getByLabel("Stored value").inputValue()).includes("2"),
  );
  await button("Edit").click();
  await page.getByLabel("New value").fill('{"limit":3}');
  await kv.put("app/config", { limit: 99 });
  await kv.put("app/new", "seen live");
  await see("app/new", region("Keys"));
  await button("Save").click();
  await see("The key was changed while you were editing");
  expect((await kv.get("app/config"))?.value).toEqual({ limit: 99 });
  expect(await page.getByLabel("Current value").inputValue()).toContain("99");
  await confirm("Overwrite…", "Overwrite");
  await page.getByLabel("Stored value").waitFor();
  expect((await kv.get("app/config"))?.value).toEqual({ limit: 3 });
});

it("shows a key's versions, and undoes exactly the previewed changes (R78)", async () => {
  await see("kvorum keyspaces set default --history 24h", region("Versions"));
  await button("Delete…").click();
  await see("keeps no key history, so that is permanent", page.getByRole("dialog"));
  await button("Go back").click();
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await kv.put("app/config", { limit: 3, note: markup });
  await button("Reload").click();
  await see(markup, region("Changed lines").locator("ins"));
  await kv.put("app/config", { limit: 3 });
  await kv.delete("app/config");

  await button("History").click();
  await region("Recent changes")
    .getByRole("row", { name: "delete app/config ops" })
    .getByText("this change")
    .click();
  await button("Preview undo").click();
  await see('{"limit":3}', region("Samples"));
  await page.getByLabel("Until").fill("");
  expect(await region("Preview").count()).toBe(0);
  await button("Preview undo").click();
  await button("Undo…").waitFor();
  await kv.put("app/new", "after the preview");
  await confirm("Undo…", "Undo changes");
  await see("Reverted 1 key.", region("Undo"));
  expect((await kv.get("app/config"))?.value).toEqual({ limit: 3 });
  expect((await kv.get("app/new"))?.value).toBe("after the preview");
  await page.getByText("Undo this undo…").click();
  await button("Preview undo").click();
  await see("To delete", region("Samples"));
});

const prefixField = (): Locator => page.getByLabel("Prefix", { exact: true });
const visit = (route: string): Promise<unknown> => page.goto(`${origin}/#/${route}`);
const storedValues = (...keys: string[]): Promise<unknown[]> =>
  Promise.all(keys.map(async (key) => (await kv.get(key))?.value));

it("an undo covers the prefix in the field, also without Enter (R78)", async () => {
  await kv.putMany(["t/a", "u/a", "v/a"].map((key) => [key, "old"]));
  const { revision } = await kv.put("mark", "");
  await kv.putMany(["t/a", "u/a", "v/a"].map((key) => [key, "new"]));
  await visit("data");
  await prefixField().fill("t/");
  await button("History").click();
  await page.getByLabel("Since").fill(`${revision}`);
  await button("Preview undo").click();
  await confirm("Undo…", "Undo changes");
  await see("Reverted 1 key.", region("Undo"));
  expect(await storedValues("t/a", "u/a", "v/a")).toEqual(["old", "new", "new"]);

  await prefixField().fill("v/");
  await button("Preview undo").click();
  await see("v/a", region("Samples"));
  expect(await region("Undo").count()).toBe(0);
  await prefixField().fill("u/");
  await region("Preview").waitFor({ state: "detached" });
  await button("Preview undo").click();
  await confirm("Undo…", "Undo changes");
  await see("Reverted 1 key.", region("Undo"));
  expect(await storedValues("u/a", "v/a")).toEqual(["old", "new"]);
});

it("another selection does not show the result of the last undo", async () => {
  await visit("data?key=v/a");
  await page.getByText("Undo from here…").click();
  await see("v/a", region("Selection"));
  expect(await region("Undo").or(page.getByText("An undo is")).count()).toBe(0);
});

it("Follow, New key and the queues use the prefix in the field", async () => {
  await visit("data");
  await prefixField().fill("t/");
  await page.getByLabel("Follow changes").check();
  await see("live", region("Changes"));
  await kv.put("u/a", "unfollowed");
  await kv.put("t/a", "followed");
  await see("t/a", region("Changes"));
  expect(await region("Changes").getByText("u/a").count()).toBe(0);
  await prefixField().fill("v/");
  await page.getByRole("link", { name: "New key" }).click();
  expect(await page.getByLabel("Key", { exact: true }).inputValue()).toBe("v/");
  await open("Queues");
  await region("Jobs by queue").waitFor();
  await prefixField().fill("t/");
  await see("No queue is in this keyspace with this prefix.");
});

it("accepts the times that it shows", async () => {
  await kv.put("time/a", "only");
  await visit("data?prefix=time/&view=history");
  const shown = await region("Recent changes").locator("time").innerText();
  expect(shown).toMatch(/\d\d:\d\d:\d\d\.\d{3} UTC\+5:30$/);
  await page.getByLabel("Since").fill(shown);
  await page.getByLabel("Until").fill(shown);
  await see("edited filters not applied", region("Recent changes"));
  await button("Preview undo").click();
  await see("time/a", region("Samples"));
});

const draftField = (): Locator => page.getByLabel("New value");

it("asks before a draft is lost", async () => {
  await kv.putMany(["draft/a", "draft/b"].map((key) => [key, 0]));
  await visit("data?keyspace=default&prefix=draft/");
  await region("Keys").getByText("draft/a").click();
  await button("Edit").click();
  await draftField().fill('"mine"');
  const selectOther = (): Promise<void> => region("Keys").getByText("draft/b").click();
  const ways = [
    selectOther,
    () => open("Queues"),
    () => button("History").click(),
    () => prefixField().fill("t/"),
    () => page.evaluate("location.reload()"),
  ];
  await page.getByLabel("Group by").selectOption(":");
  await page.getByLabel("Group by").selectOption("/");
  const url = page.url();
  for (const leave of ways) {
    await questions.asked("decline", leave);
    await until("the route is back", async () => page.url() === url);
    expect([await draftField().inputValue(), await prefixField().inputValue()]).toEqual(['"mine"', "draft/"]);
  }
  expect(await questions.asked("accept", selectOther)).toBe("Discard your unsaved value?");
  await see("draft/b", region("Value"));
  await button("Edit").click();
  await draftField().fill('"mine"');
  await questions.asked("decline", () => page.evaluate("history.back()"));
  await button("Save").click();
  await page.getByLabel("Stored value").waitFor();
  expect(await storedValues("draft/a", "draft/b")).toEqual([0, "mine"]);
});

it("the content type decides whether a value must be JSON", async () => {
  await visit("data?prefix=draft/&new=true");
  await page.getByLabel("Key", { exact: true }).fill("draft/ini");
  await draftField().fill("[1]");
  await button("Save").click();
  await button("Edit").click();
  await draftField().fill("[main]");
  expect(await page.getByText("not valid JSON").count()).toBe(0);
  await button("Save").click();
  await page.getByLabel("Stored value").waitFor();
  expect(await kv.at("", text).get("draft/ini")).toMatchObject({ value: "[main]" });
  await region("Keys").getByText("draft/a").click();
  await see("draft/a", region("Value"));
  await button("Edit").click();
  await draftField().fill("[main]");
  await see("not valid JSON");
  expect(await button("Save").isDisabled()).toBe(true);
  await button("Discard").click();
});

it("recognises a save or a delete whose response was lost (R22)", async () => {
  const save = (): Promise<void> => button("Save").click();
  await button("Edit").click();
  await draftField().fill("1");
  await losingResponses(page, save);
  const saved = await kv.get("draft/a");
  await save();
  await until("the value is shown", async () => (await page.getByLabel("Stored value").inputValue()) === "1");
  expect(await kv.get("draft/a")).toEqual(saved);

  await button("Edit").click();
  await draftField().fill("2");
  await losingResponses(page, save);
  await draftField().fill("3");
  await save();
  await until("the value is shown", async () => (await page.getByLabel("Stored value").inputValue()) === "3");

  await losingResponses(page, () => confirm("Delete…", "Delete key"));
  await button("Delete…").click();
  await see("You can undo this from History", page.getByRole("dialog"));
  await button("Delete key").click();
  await see("This key does not exist.", region("Value"));
  expect(await page.getByRole("alert").count()).toBe(0);
});

it("the focus follows the task", async () => {
  await kv.putMany(Array.from({ length: 60 }, (_, i) => [`focus/keys/${100 + i}`, i]));
  const press = (key: string): Promise<void> => page.keyboard.press(key);
  await prefixField().fill("focus/");
  await button("Browse").press("Enter");
  const level = region("Keys").getByRole("link", { name: "focus/keys/" });
  await level.waitFor();
  await untilFocused(button("Browse"));
  await level.press("Enter");
  await untilFocused(region("Keys"));
  const first = region("Keys").getByRole("link", { name: "focus/keys/100" });
  await first.press("Enter");
  await button("Edit").waitFor();
  await untilFocused(region("Value"));
  // The value, three formats, Download and Delete come before Edit.
  for (let i = 0; i < 7; i++) await press("Tab");
  await press("Enter");
  await untilFocused(draftField());
  await draftField().fill("7");
  for (const key of ["Tab", "Tab", "Enter"]) await press(key);
  await untilFocused(button("Edit"));
  expect(await storedValues("focus/keys/100")).toEqual([7]);
  await press("Escape");
  await untilFocused(first);
  await button("Next").press("Enter");
  await see("Page 2");
  await untilFocused(region("Keys"));
});

it("lists a lease with its keys, and revokes it only after a confirmation", async () => {
  changes.length = 0;
  await using lease = await kv.lease({ ttl: "5m" });
  await kv.put("app/held", "x", { lease });
  await open("Leases");
  await region("Live leases")
    .getByRole("row", { name: `${lease.id} 1 5 min` })
    .getByRole("link")
    .click();
  await see("app/held", region("Attached keys"));
  await button("Revoke…").click();
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  expect(changes.filter((change) => change.startsWith("DELETE"))).toEqual([]);
  await confirm("Revoke…", "Revoke lease");
  await see("No client holds a lease.");
  expect(await kv.get("app/held")).toBeNull();
});

it("shows a queue's failed job as text, and retries it", async () => {
  const queue = kv.queue(markup);
  await queue.add(markup, { id: markup, attempts: 1 });
  const stop = new AbortController();
  const fail = (): never => {
    stop.abort();
    throw new Error(markup);
  };
  await queue.work(fail, { signal: stop.signal });
  await open("Queues");
  const row = (counts: string) => region("Jobs by queue").getByRole("row", { name: `${markup} ${counts}` });
  await row("0 0 0 1").getByRole("link").click();
  await region("Failed jobs")
    .getByRole("row", { name: `${markup} Error: ${markup} ${markup} 1 0` })
    .getByText("Stack")
    .click();
  await see("at fail", region("Failed jobs"));
  expect(await page.locator("main img").count()).toBe(0);
  await button("Retry").click();
  await see("This queue has no failed job.");
  await row("1 0 0 0").waitFor();
  expect(await queue.counts()).toMatchObject({ waiting: 1, failed: 0 });
});

it("shows that a queue is paused, its schedules, and a job by its id", async () => {
  const queue = kv.queue("mails");
  await queue.add(markup, { id: "ada", priority: 5, delay: "1d" });
  await queue.schedule("digest", markup, { every: "1h", priority: -1 });
  await queue.pause();
  await open("Queues");
  await region("Jobs by queue")
    .getByRole("row", { name: "mails 0 1 0 0 1 paused" })
    .getByRole("link")
    .click();
  await region("Schedules")
    .getByRole("row", { name: `digest every 1 h ${markup} 10 -1` })
    .waitFor();
  await page.getByLabel("Job id").fill("ada");
  await button("Find").click();
  await region("Find a job")
    .getByRole("row", { name: `ada delayed ${markup} 1 of 10 5` })
    .waitFor();
  expect(await page.locator("main img").count()).toBe(0);
  await page.getByLabel("Job id").fill("bob");
  await button("Find").click();
  await see("No job has this id.");
});

it("opens a shard from the map by keyboard, and says why it is there", async () => {
  await open("Shards");
  await see(`${shards} shards`, region("Shard map"));
  await page.getByRole("slider").focus();
  await page.keyboard.press("End");
  await see(/^Shard \d+ · slots 224–255 · healthy/);
  await page.keyboard.press("Enter");
  await see("copyset", region("Why it is here"));
});

it("changes a setting after a confirmation, and shows why the server rejects a bad one", async () => {
  await open("Settings");
  await button("Change down_after_ms").click();
  await page.getByLabel("New value").fill("1s");
  await confirm("Save…", "Change setting");
  await see("down_after_ms: must not be below suspect_after_ms");
  await page.getByLabel("New value").fill("6m");
  await questions.asked("decline", () => button("Change split_qps").click());
  await confirm("Save…", "Change setting");
  await page.getByRole("row", { name: "down_after_ms 6m 5m A node that has not reported" }).waitFor();
  expect((await kv.admin.getCluster()).config["down_after_ms"]).toBe(360_000);
});

it("a read token is offered no change, and the server accepts none", async () => {
  await switchTo("read-secret");
  changes.length = 0;
  await open("Plans");
  await see("needs an admin token");
  expect(await page.locator("main").getByRole("button").count()).toBe(0);
  await open("Settings");
  await see("split_qps", region("Cluster settings"));
  expect(await page.locator("main").getByRole("button").count()).toBe(0);
  await open("Queues");
  await region("Jobs by queue").getByRole("link", { name: markup }).click();
  await see("Your token may not retry them.");
  await open("Slow requests");
  await see("from 500 ms on", region("Latest slow requests"));
  await open("Data");
  await region("Keys").getByText("app/", { exact: true }).click();
  await region("Keys").getByText("app/config").click();
  await page.getByLabel("Stored value").waitFor();
  expect(await page.getByText(/^(Edit|Delete…|New key)$/).count()).toBe(0);
  expect(changes).toEqual([]);
  const status = await page.evaluate(`fetch("/v1/kv/app/config", {
    method: "DELETE", headers: { authorization: "Bearer " + sessionStorage.getItem("kvorum.token") },
  }).then((response) => response.status)`);
  expect([status, (await kv.get("app/config"))?.value]).toEqual([403, { limit: 3 }]);
});

it("a token for a prefix gets only its keys", async () => {
  await switchTo("app-secret");
  expect(await page.getByRole("navigation", { name: "Pages" }).getByRole("link").allTextContents()).toEqual([
    "Data",
    "Queues",
    "Top",
    "Access",
  ]);
  await open("Data");
  await see("app/config", region("Keys"));
  expect(await page.getByText(markup).count()).toBe(0);
  await prefixField().fill("t/");
  await button("History").click();
  await see("Your token may not read all keys with the prefix t/ in default.");
  expect(await button("Preview undo").count()).toBe(0);
  await page.getByRole("link", { name: "write default: app/…" }).click();
  await see("app/", region("Selection"));
  expect(await prefixField().inputValue()).toBe("app/");
  await kv.queue("own", undefined, { prefix: "app/" }).add(1);
  await open("Queues");
  await see("Your token may not read these queues.");
  await page.getByText("with the prefix app/").click();
  await region("Jobs by queue").getByRole("row", { name: "own 1 0 0 0" }).waitFor();
});

it("previews again after a node has returned to service", async () => {
  await switchTo("root-secret");
  await until("n3 is drained", () => kv.admin.drainNode("n3"));
  await open("Plans");
  await see("n3", region("Out of service"));
  await see(/n3.*draining/, region("Rebalance"));
  await confirm("Return…", "Return to service");
  await region("Out of service").waitFor({ state: "detached" });
  await see("preview of", region("Rebalance"));
  expect(await region("Rebalance").innerText()).not.toContain("draining");
});

it("after a node is added, rejects an outdated plan and runs exactly the previewed one", async () => {
  await open("Plans");
  await confirm("Pause…", "Pause balancing");
  await see("paused");
  await cluster.add();
  await until("the plan fills n4", async () =>
    (await kv.admin.rebalance({ dry_run: true })).steps.some(({ to }) => to === "n4"),
  );
  await see("n4", page.getByRole("region", { name: "distribution" }));
  await button("Preview again").click();
  await see("→ n4", region("Steps"));

  await kv.admin.changeNode("n4", { labels: { rack: "b" } });
  await confirm("Apply…", "Apply plan");
  await see("Nothing was applied");
  expect((await kv.admin.getNode("n4")).replicas).toBe(0);

  await kv.admin.changeSettings({ max_concurrent_moves: 8 });
  // A slow disk makes leaders move, which outdates a plan too.
  const { previewed, expected } = await until("a plan is accepted", async () => {
    await button("Preview the new plan").click();
    await page.getByText("Nothing was applied").waitFor({ state: "detached" });
    const shown = {
      previewed: await region("Steps")
        .locator("tbody td:nth-child(2), tbody td:nth-child(3)")
        .allTextContents(),
      expected: await region("Resulting distribution")
        .locator("tr:last-child td:nth-child(2) strong")
        .textContent(),
    };
    await confirm("Apply…", "Apply plan");
    await page.getByRole("progressbar").or(page.getByText("Nothing was applied")).waitFor();
    return page.url().includes("operation=") && shown;
  });
  await see(/^done$/, region("Rebalance").locator("header"));
  const { steps = [] } = await kv.admin.getOperation(page.url().split("operation=")[1]!);
  const verbs = { move: "Move replica", transfer_leader: "Transfer leader" };
  expect(
    steps.flatMap(({ shard, action, from, to }) => [`${shard}`, `${verbs[action]} ${from} → ${to}`]),
  ).toEqual(previewed);
  expect(`${(await kv.admin.getNode("n4")).replicas}`).toBe(expected);
});

it("cancels a running decommission, which returns the node to service", async () => {
  await kv.admin.changeSettings({ max_concurrent_moves: 1, move_bytes_per_s: 65_536 });
  await Promise.all(Array.from({ length: 16 }, (_, i) => kv.put(`large/${i}`, randomBytes(512 * 1024))));
  // These writes can make a node suspect or its disk slow for a moment, which blocks a decommission.
  const { operation } = await until("the decommission starts", () => kv.admin.decommissionNode("n4"));
  await page.goto(`${origin}/#/plans?operation=${operation}`);
  await confirm("Cancel…", "Cancel operation");
  await see("Cancelled by an operator", region("Decommission n4"));
  expect((await kv.admin.getNode("n4")).membership).toBe("active");
});

it("the charts add up the requests of all nodes", async () => {
  const response = await fetch(`${origin}/v1/activity`, { headers: { authorization: "Bearer read-secret" } });
  const { sources, samples } = (await response.json()) as {
    sources: unknown[];
    samples: { writes_per_s: number; p99_ms: unknown }[];
  };
  expect(sources).toHaveLength(4);
  expect(samples.some((sample) => sample.writes_per_s > 0 && sample.p99_ms !== null)).toBe(true);
});

it("the verdict follows the loss of a node, of the quorum, and of the connection", async () => {
  await open("Overview");
  await see("You can lose 1 node.", region("Verdict"));
  const { members } = (await kv.admin.getCluster()).placement;
  const [first = "", second = ""] = members.filter((name) => name !== "n1");
  await cluster.member(first).kill();
  await see(`Degraded. ${first} is not responding`, region("Verdict"));
  await see("All keys are still available", region("Verdict"));
  await see(`Restart ${first}`, region("Verdict"));
  await see(/^Since \d\d:\d\d:\d\d UTC[-+\d:]* \(/, region("Verdict"));
  await region("Nodes").getByRole("link", { name: first }).click();
  await see("missing", region("Replicas"));
  await region("Event-loop delay").waitFor();
  const past = await fetch(`${origin}/v1/activity?node=${first}`, {
    headers: { authorization: "Bearer read-secret" },
  });
  expect(await past.text()).toMatch(/"resident_bytes":\d+.*"missing":\["n\d"\]/);
  await open("Overview");

  await cluster.member(second).kill();
  await see(/No quorum\. n\d and n\d are unreachable/, region("Verdict"));
  expect(await region("What the reachable nodes know").locator("tbody tr").count()).toBe(2);

  await cluster.member("n1").kill();
  await see("Connection to n1 lost");
});
