// @module-tag slow
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { Questions } from "../support/browser.ts";
import { launchChromium } from "../support/launcher/chromium.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

/** What the dashboard reports is true. A node serves it without TLS, and a stateless router with TLS. */
const scope = fileScope();
const origins = { http: "", https: "" };
let browser: Browser;
let kv: Kvorum;

beforeAll(async () => {
  const folder = scope.folder();
  const tokens = join(folder, "tokens");
  writeFileSync(tokens, "root-secret ops:admin\nread-secret read\n");
  const environmentOf = () => ({ environment: { KVORUM_TOKEN_FILE: tokens } });
  const layout = { nodes: 1, shards: 8, replicas: 1 };
  const cluster = await Cluster.start({ folder, ...layout, environmentOf, defer: (end) => scope.defer(end) });
  browser = await launchChromium();
  scope.defer(() => browser.close());
  const certificate = join(root, "transport/testing/host-a.pem");
  // The port of the first router is that of a second node.
  const router = cluster.router(2, [
    "--token-file",
    tokens,
    "--tls-cert",
    certificate,
    "--tls-key",
    certificate,
  ]);
  router.start();
  await cluster.member("n1").untilReady();
  origins.http = `http://127.0.0.1:${cluster.member("n1").client.port}`;
  origins.https = `https://127.0.0.1:${router.client.port}`;
  kv = new Kvorum({ url: origins.http, token: "root-secret" });
  // A move of one of these shards takes so long that every rebalance can be cancelled.
  await kv.admin.changeSettings({
    rebalance_enabled: false,
    max_concurrent_moves: 1,
    move_bytes_per_s: 65_536,
  });
  await kv.putMany(Array.from({ length: 128 }, (_, i) => [`large/${i}`, randomBytes(128 * 1024)]));
  await cluster.add();
});

describe.each(["http", "https"] as const)("over %s", (protocol) => {
  let page: Page;
  let questions: Questions;
  const offences: string[] = [];

  const button = (name: string): Locator => page.getByRole("button", { name, exact: true });
  const region = (name: string): Locator => page.getByRole("region", { name, exact: true });
  const see = (text: string | RegExp, within: Page | Locator = page): Promise<void> =>
    within.getByText(text).first().waitFor();
  const visit = (route: string): Promise<unknown> => page.goto(`${origins[protocol]}/#/${route}`);

  async function signIn(token: string): Promise<void> {
    await page.getByLabel("Token", { exact: true }).fill(token);
    await page.keyboard.press("Enter");
    await page.getByRole("navigation", { name: "Pages" }).waitFor();
  }

  async function switchTo(token: string): Promise<void> {
    await visit("access");
    await button("Sign out").click();
    await signIn(token);
  }

  beforeAll(async () => {
    // The browser does not know the authority of the tests.
    page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 1_280, height: 800 } });
    page.setDefaultTimeout(60_000);
    page.on("pageerror", (error) => offences.push(error.message));
    questions = new Questions(page, offences);
    await until("the server listens", () => page.goto(origins[protocol]));
    await signIn("root-secret");
  });
  afterEach(() => expect(offences.splice(0)).toEqual([]));
  afterAll(() => page.close());

  it("shows the steps of a cancelled rebalance as cancelled, and the hold of automatic balancing", async () => {
    const { operation = "" } = await until("a rebalance can fill n2", async () => {
      const { plan, steps } = await kv.admin.rebalance({ dry_run: true });
      return steps.some(({ to }) => to === "n2") && (await kv.admin.rebalance({ plan }));
    });
    await kv.admin.changeSettings({ rebalance_enabled: true });
    await visit(`plans?operation=${operation}`);
    await see(/^running$/, region("Steps"));
    expect(await region("Rebalance").innerText()).not.toMatch(/ 0 (replicas|leaders)/);
    await button("Cancel…").click();
    await see("held for 10 minutes", page.getByRole("dialog"));
    await button("Cancel operation").click();
    await see("Automatic balancing is held until", region("Rebalance"));
    await see(/^held$/, region("Automatic balancing"));
    const states = await region("Steps").locator(".badge").allTextContents();
    expect(states).toContain("cancelled");
    expect(states).not.toContain("failed");
    const { finished_at: end = "", balancing_held_until: heldUntil = "" } =
      await kv.admin.getOperation(operation);
    expect(Date.parse(heldUntil) - Date.parse(end)).toBe(10 * 60_000);
    const running = await kv.admin.listOperations({ state: "running" });
    expect(running.filter(({ kind, part_of: job }) => kind === "move_replica" && job === undefined)).toEqual(
      [],
    );
  });

  it("names the value that an undo has not restored", async () => {
    const prefix = `${protocol}/undo/`;
    await kv.increment(`${prefix}counter`, 100);
    await kv.put(`${prefix}other`, 1);
    await kv.deleteRange({ prefix }, { action: protocol });
    await kv.increment(`${prefix}counter`, 1);
    await visit(`data?prefix=${prefix}&view=history&action=${protocol}`);
    await button("Preview undo").click();
    await button("Undo…").click();
    await button("Undo changes").click();
    await see("Reverted 1 key. Skipped 1 key.", region("Undo"));
    await region("Undo")
      .getByRole("row", { name: `${prefix}counter changed 100` })
      .waitFor();
  });

  it("lists a retried job that fails again, and shows the present state of a found job", async () => {
    const queue = kv.queue(protocol);
    const failOne = async (): Promise<void> => {
      const stop = new AbortController();
      const fail = (): never => {
        stop.abort();
        throw new Error("it failed");
      };
      await queue.work(fail, { signal: stop.signal });
    };
    await queue.add("mail", { id: "ada", attempts: 1 });
    await failOne();
    await visit(`queues?queue=${protocol}`);
    await page.getByLabel("Job id").fill("ada");
    await button("Find").click();
    await region("Find a job").getByRole("row", { name: "ada failed" }).waitFor();
    // A large queue is counted so seldom that no count falls between the retry and the second failure.
    await page.route("**/count?*", (route) => route.abort());
    await button("Retry").click();
    await see("This queue has no failed job.");
    await region("Find a job").getByRole("row", { name: "ada waiting" }).waitFor();
    await failOne();
    await region("Failed jobs").getByRole("row", { name: "ada" }).waitFor();
    await region("Find a job").getByRole("row", { name: "ada failed" }).waitFor();
    await page.unrouteAll();
  });

  it("keeps the browser's history when the user declines to discard a value", async () => {
    const keys = ["a", "b", "c"].map((name) => `${protocol}/back/${name}`);
    await kv.putMany(keys.map((key) => [key, 0]));
    for (const key of keys) {
      await visit(`data?key=${key}`);
      await see(key, region("Value"));
    }
    const [first = "", second = "", third = ""] = keys;
    await page.evaluate("history.back()");
    await see(second, region("Value"));
    await button("Edit").click();
    await page.getByLabel("New value").fill("1");
    for (const move of ["history.back()", "history.forward()"]) {
      await questions.asked("decline", () => page.evaluate(move));
      await until("the route is back", async () =>
        `${await page.evaluate("location.hash")}`.endsWith(second),
      );
      expect(await page.getByLabel("New value").inputValue()).toBe("1");
    }
    await questions.asked("accept", () => page.evaluate("history.back()"));
    await see(first, region("Value"));
    await page.evaluate("history.go(2)");
    await see(third, region("Value"));
  });

  it("keeps edited rates through a rotation", async () => {
    await kv.admin.createToken({ name: protocol, grants: [{ role: "read" }] });
    await visit(`tokens?name=${protocol}`);
    await page.getByLabel("Requests per second").fill("77");
    await button("Rotate…").click();
    await button("Rotate token").click();
    await button("I have copied it").click();
    await button("Set rates").click();
    await see(`Set the rates of ${protocol}.`);
    expect((await kv.admin.getToken(protocol)).requests_per_s).toBe(77);
  });

  it("offers a keyspace that was created while the page was open", async () => {
    await visit("data");
    await region("Keys").getByText("large/").waitFor();
    await kv.admin.createKeyspace({ name: protocol, shards: 1 });
    await page.getByLabel("Keyspace").selectOption(protocol);
  });

  it("clips neither the table of nodes nor a chart at 1,280 pixels", async () => {
    await visit("");
    await region("Nodes").getByRole("link", { name: "n2" }).waitFor();
    await region("Latency").locator("canvas").waitFor();
    const clipped = `[...document.querySelectorAll(".scroll, .chart, .chart dl")]
      .filter((one) => one.scrollWidth > one.clientWidth).map((one) => one.textContent)`;
    expect(await page.evaluate(clipped)).toEqual([]);
  });

  it("explains what a token may not see or change, and leads to all its prefixes", async () => {
    await kv.putMany(["shop/a", "blog/a", "secret/a"].map((key) => [key, 1]));
    const grants = [
      { role: "write", keyspace: "default", prefix: "shop/" },
      { role: "read", keyspace: "default", prefix: "blog/" },
    ] as const;
    const { secret = "" } = await kv.admin.createToken({ name: `${protocol}-prefixes`, grants });
    const has = "has only: write default: shop/…; read default: blog/…";
    await switchTo(secret);
    await visit("shards");
    await see(`may not open the page Shards. That needs the role read on all keyspaces, and it ${has}`);
    await visit("data?keyspace=other");
    await see("Your token may not read all keys in other.");
    await visit("data?key=secret/a");
    await see("Your token may not read the key secret/a in default.");
    await visit("data");
    await see("shop/a", region("Keys"));
    await page.getByRole("link", { name: "read default: blog/…" }).click();
    await region("Keys").getByText("blog/a").click();
    await see(`Your token may not change this key. It ${has}`, region("Value"));
    await visit("data?prefix=blog/&new=true");
    await see("Your token may not create keys with this prefix.");

    await switchTo("read-secret");
    await visit("tokens");
    await see("may not open the page Tokens. That needs the role admin on all keyspaces");
    await visit("data?key=shop/a");
    await see("Your token may not change this key. It has only: read everywhere", region("Value"));
  });
});
