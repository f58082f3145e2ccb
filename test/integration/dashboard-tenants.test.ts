// @module-tag slow
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import type { Locator, Page } from "playwright-core";
import { afterEach, beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { freePorts } from "#transport/testing/ports";
import { losingResponses, Questions } from "../support/browser.ts";
import { launchChromium } from "../support/launcher/chromium.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();

describe("a cluster of one node and one shard", () => {
  const markup = "<img src=x onerror=alert(1)>";
  let origin: string;
  /** Of a stateless router's Redis listener. Its Consul API has the next port. */
  let redisPort: number;
  let kv: Kvorum;
  let page: Page;
  let questions: Questions;
  let cluster: Cluster;
  let secret = "";
  const offences: string[] = [];

  beforeAll(async () => {
    const folder = scope.folder();
    const tokens = join(folder, "tokens");
    writeFileSync(tokens, "root-secret ops:admin\nmetrics-secret metrics\n");
    const commonFlags = ["--token-file", tokens, "--bootstrap", "--shards", "1", "--replicas", "1"];
    cluster = await Cluster.start({ folder, nodes: 1, commonFlags, defer: (end) => scope.defer(end) });
    const browser = await launchChromium();
    scope.defer(() => browser.close());
    redisPort = await freePorts(2);
    const listeners = ["--redis", `127.0.0.1:${redisPort}`, "--consul-http", `127.0.0.1:${redisPort + 1}`];
    // The port of the first router is that of a second node.
    const router = cluster.router(2, ["--token-file", tokens, ...listeners]);
    router.start();
    await Promise.all([cluster.member("n1").untilReady(), router.untilReady()]);
    origin = `http://127.0.0.1:${cluster.member("n1").client.port}`;
    kv = new Kvorum({ url: origin, token: "root-secret" });
    await until("cluster version 6", async () => ((await kv.admin.getCluster()).version ?? 1) >= 6);
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    page.on("pageerror", (error) => offences.push(error.message));
    questions = new Questions(page, offences);
    await page.goto(origin);
    await signIn("root-secret");
  });

  afterEach(() => expect(offences.splice(0)).toEqual([]));

  const button = (name: string): Locator => page.getByRole("button", { name, exact: true });
  const rows = (card: string): Locator => page.getByRole("region", { name: card }).locator("tbody tr");
  const pages = (): Locator => page.getByRole("navigation", { name: "Pages" }).getByRole("link");
  const open = (name: string): Promise<void> => pages().getByText(name, { exact: true }).click();
  const statusWith = async (token: string): Promise<number> =>
    (await fetch(`${origin}/v1/access`, { headers: { authorization: `Bearer ${token}` } })).status;

  async function signIn(token: string): Promise<void> {
    await page.getByLabel("Token", { exact: true }).fill(token);
    await page.keyboard.press("Enter");
    await pages().first().waitFor();
  }

  async function switchTo(token: string): Promise<void> {
    await open("Access");
    await button("Sign out").click();
    await signIn(token);
  }

  async function takeSecret(): Promise<string> {
    const shown = await page.getByText(/^kvorum_/).innerText();
    await button("I have copied it").click();
    const kept = await page.evaluate("JSON.stringify([localStorage, sessionStorage, location.href])");
    expect(`${kept}${await page.content()}`).not.toContain(shown);
    return shown;
  }

  it("says on every page that the cluster is a standby, until it is promoted", async () => {
    await kv.admin.enterStandby({});
    const notice = page.getByText("This cluster is a standby.");
    await notice.waitFor();
    await page.goto(`${origin}/#/data?view=history&since=10m`);
    await page.getByText("A standby accepts no undo.").waitFor();
    expect([await notice.count(), await button("Preview undo").isDisabled()]).toEqual([1, true]);
    await kv.admin.promote({ force: true });
    await notice.waitFor({ state: "detached" });
    expect(await button("Preview undo").isDisabled()).toBe(false);
  });

  it("lists an archive, and warns after its archiver has stopped", async () => {
    const { cluster_id: clusterId } = await kv.admin.getCluster();
    const nowMicros = Date.now() * 1_000;
    const report = {
      ...{ archive: "5b".repeat(16), cluster: `${clusterId}`, location: markup },
      ...{ restorable: { from: nowMicros - 60_000_000, to: nowMicros }, check_age_ms: 0, lag_ms: 0 },
      ...{ gaps: [], gap_count: 0, gap_ms: 0 },
    };
    const { id } = await kv.admin.reportArchive(report);
    await open("Overview");
    await rows("Archives").getByText("OK", { exact: true }).waitFor();
    const warning = page.getByRole("alert").filter({ hasText: `Archive ${markup}` });
    expect(await warning.count()).toBe(0);
    await kv.admin.reportArchive({ ...report, stopped: true });
    expect(await warning.innerText()).toMatch(/its archiver stopped at .* kvorum archives forget/);
    await rows("Archives").getByText("Stopped").waitFor();
    await kv.admin.forgetArchive(id);
    await warning.waitFor({ state: "detached" });
  });

  it("creates a token with two grants, and shows its secret once", async () => {
    await open("Tokens");
    await page.getByRole("link", { name: "New token" }).click();
    await page.getByLabel("Name").fill("app");
    await page.getByLabel("Role").selectOption("write");
    await page.getByLabel("Prefix").fill("app/");
    await button("Add a grant").click();
    await page.getByRole("group", { name: "Grant 2" }).getByLabel("Role").selectOption("metrics");
    await page.getByLabel("Requests per second").fill("many");
    await button("Create").click();
    await page.getByText("must be a whole number").waitFor();
    await page.getByLabel("Requests per second").fill("");
    expect(await questions.asked("decline", () => open("Top"))).toBe("Discard the new token?");
    await button("Create").click();
    await button("I have copied it").waitFor();
    expect(await questions.asked("decline", () => open("Top"))).toContain("Have you copied it?");
    secret = await takeSecret();
    expect((await kv.admin.getToken("app")).grants).toEqual([
      { role: "write", keyspace: "default", prefix: "app/" },
      { role: "metrics" },
    ]);
  });

  it("Top counts Redis and Consul on a stateless router, keeps keys text, and leads to the rates", async () => {
    const redis = new Redis({
      host: "127.0.0.1",
      port: redisPort,
      password: secret,
      enableReadyCheck: false,
    });
    await redis.set(`app/${markup}\n`, "x".repeat(5_000));
    await Promise.all(Array.from({ length: 50 }, () => redis.get(`app/${markup}\n`)));
    redis.disconnect();
    const headers = { "x-consul-token": "root-secret" };
    await fetch(`http://127.0.0.1:${redisPort + 1}/v1/kv/hidden`, { method: "PUT", headers, body: "v" });
    await open("Top");
    await rows("Hottest keys").first().getByText(`app/${markup}\\x0a`).waitFor();
    await rows("Hottest keys").getByText("hidden").waitFor();
    await rows("Largest values").first().getByText("4.88 KiB").waitFor();
    expect(await page.locator("main img").count()).toBe(0);
    expect(await rows("Busiest tokens").first().innerText()).toMatch(/^app\s+127\.0\.0\.1/);
    await page.getByRole("link", { name: "Set rates" }).click();
    await page.getByLabel("Bytes per second").fill("2 MiB");
    await button("Set rates").click();
    await rows("Stored tokens").getByText("2 MiB").waitFor();
    expect((await kv.admin.getToken("app")).bytes_per_s).toBe(2 ** 21);
  });

  it("a restricted token sees only its keys and itself, and a metrics token only its access", async () => {
    await switchTo(secret);
    expect(await pages().allTextContents()).toEqual(["Data", "Queues", "Top", "Access"]);
    await open("Top");
    await rows("Hottest keys").first().waitFor();
    expect(await page.locator("main").innerText()).not.toMatch(/hidden|ops/);
    await switchTo("metrics-secret");
    expect(await pages().allTextContents()).toEqual(["Access"]);
    await switchTo("root-secret");
  });

  it("rotates a token, and revokes it only after a confirmation", async () => {
    await page.goto(`${origin}/#/tokens?name=app`);
    await page.getByLabel("Keep the old secret for").fill("0s");
    await button("Rotate…").click();
    await button("Rotate token").click();
    const next = await takeSecret();
    expect([await statusWith(secret), await statusWith(next)]).toEqual([401, 200]);
    await rows("Stored tokens").getByRole("link", { name: "app" }).click();
    await button("Revoke…").click();
    await button("Go back").click();
    expect(await statusWith(next)).toBe(200);
    await button("Revoke…").click();
    await button("Revoke token").click();
    await page.getByText("No token is stored.").waitFor();
    expect(await statusWith(next)).toBe(401);
  });

  it("asks for another token after a revocation, and first lets the user copy a draft", async () => {
    const grants = [{ role: "write", keyspace: "default", prefix: "app/" }] as const;
    const { secret: restricted = "" } = await kv.admin.createToken({ name: "brief", grants });
    await switchTo(restricted);
    await open("Data");
    await page.getByRole("link", { name: "New key" }).click();
    await page.getByLabel("New value").fill("mine");
    await kv.admin.revokeToken("brief");
    await page.getByText("Your token is no longer valid.").waitFor();
    expect(await page.getByLabel("New value").inputValue()).toBe("mine");
    await questions.asked("accept", () => button("Sign in again").click());

    const { secret: reader = "" } = await kv.admin.createToken({ name: "brief", grants: [{ role: "read" }] });
    await signIn(reader);
    await kv.admin.revokeToken("brief");
    await page.getByText("It may be revoked or expired.").waitFor();
    expect(await pages().count()).toBe(0);
    await signIn("root-secret");
  });

  it("recognises the creation of a token whose response was lost (R22)", async () => {
    await page.goto(`${origin}/#/tokens?new=true`);
    await page.getByLabel("Name").fill("lost");
    await losingResponses(page, () => button("Create").click());
    await button("Create").click();
    await page.getByText("Created lost.").waitFor();
    await page.getByText("Its secret was lost with a response").waitFor();
    await kv.admin.revokeToken("lost");
  });

  it("Audit filters the records, and pages through them", async () => {
    for (let i = 1; i <= 25; i++) await kv.admin.changeSettings({ max_concurrent_moves: 1 + (i % 2) });
    await open("Audit");
    await page.getByLabel("Since").fill("1h");
    await page.getByLabel("Token name").fill("ops");
    await page.getByLabel("Type").selectOption("admin");
    await button("Filter").click();
    await page.getByRole("link", { name: "Clear" }).waitFor();
    await button("Next").click();
    await page.getByText("Page 2").waitFor();
    await rows("Records").first().getByText("revokeToken").waitFor();
    await page.getByLabel("Token name").fill("nobody");
    await button("Filter").click();
    await page.getByText("No record matches.").waitFor();
  });

  it("Audit shows the action of an undo apart from the action that it reverts", async () => {
    await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
    await until("a write has a history", async () => {
      await kv.put("orders/1", "lamp");
      await kv.deleteRange({ prefix: "orders/" }, { action: "cleanup" });
      return (await kv.undo({ prefix: "orders/" }, { action: "cleanup" })).restored > 0;
    });
    await page.goto(`${origin}/#/audit?type=data`);
    const cells = rows("Records").filter({ hasText: "undo-" }).first().getByRole("cell");
    await cells.first().waitFor();
    const [target, action] = (await cells.allTextContents()).slice(3);
    expect(target?.match(/action=\S+/g)).toEqual(["action=cleanup"]);
    expect(action).toMatch(/^undo-\w+$/);
  });

  it("points to its own preview with splits, and runs that plan once as it was shown", async () => {
    await kv.putMany(Array.from({ length: 400 }, (_, i) => [`spread/${i}`, "x".repeat(100)]));
    await kv.admin.changeSettings({ rebalance_enabled: false });
    await cluster.add();
    await until("splits would fill n2", async () => {
      const plan = await kv.admin.rebalance({ dry_run: true, split: true });
      return plan.steps.some(({ to }) => to === "n2");
    });
    await open("Plans");
    // The page starts with the present state, and so has no reason to replace its preview.
    await page.reload();
    const card = page.getByRole("region", { name: "Rebalance", exact: true });
    await card.getByText("“Preview with splits”").first().waitFor();
    expect(await card.innerText()).not.toContain("kvorum rebalance");
    await button("Preview with splits").click();
    await card.getByText("Shards to split").waitFor();
    const steps = (): Promise<string[]> => rows("Steps").locator("td:nth-child(3)").allTextContents();
    const previewed = await steps();
    const linked = await rows("Steps").getByRole("link").allTextContents();
    const existing = (await kv.admin.listShards()).map(({ id }) => `${id}`);
    expect(existing).toEqual(expect.arrayContaining(linked));
    const apply = async (): Promise<void> => {
      await button("Apply…").click();
      await button("Apply plan").click();
    };
    await losingResponses(page, apply);
    await apply();
    await card.locator("header").getByText("done", { exact: true }).waitFor();
    expect(await steps()).toEqual(previewed);
    await card.getByText(`${previewed.length} / ${previewed.length}`, { exact: true }).waitFor();
  });

  it("undoes the last ten minutes of a keyspace that is younger", async () => {
    await kv.admin.createKeyspace({ name: "young", shards: 1, history_ms: 3_600_000 });
    const young = kv.keyspace("young");
    await young.put("t/a", 1);
    await page.goto(`${origin}/#/data?keyspace=young&prefix=t/&view=history`);
    await page.getByLabel("Since").fill("10m");
    await button("Preview undo").click();
    await button("Undo…").click();
    await button("Undo changes").click();
    await page.getByText("Reverted 1 key.").waitFor();
    expect(await young.get("t/a")).toBeNull();
  });
});
