// @module-tag slow
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { Cluster } from "../support/launcher/cluster.ts";
import { runCommand } from "../support/launcher/command.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const [main, both] = ['["kvorum.>"]', '["kvorum.>", "kvorum-bulk.>"]'];
const permissionsOf = (publish: string, subscribe: string): string =>
  `permissions: { publish: ${publish}, subscribe: ${subscribe} }`;

it("R129: status and doctor name a denied subject until NATS allows it, and a later denial", async () => {
  const folder = scope.folder();
  const password = join(folder, "password");
  writeFileSync(password, "sesame");
  const environment = { KVORUM_NATS_USER: "kvorum", KVORUM_NATS_PASSWORD_FILE: password };
  const cluster = await Cluster.start({
    folder,
    defer: scope.defer.bind(scope),
    commonFlags: ["--bootstrap-expect", "3", "--shards", "1"],
    natsConfiguration: `authorization { users: [{ user: kvorum, password: sesame,\n${permissionsOf(main, main)}\n}] }`,
    environmentOf: () => ({ environment }),
  });
  const url = `http://127.0.0.1:${cluster.member("n1").client.port}`;
  const run = (command: string) =>
    runCommand(process.execPath, [kvorumMain, command, "--url", url], { folder });
  const untilStatus = (what: string, holds: (out: string) => boolean) =>
    until(what, async () => holds((await run("status")).out));
  const allow = (publish: string, subscribe: string): void => {
    const file = join(folder, "nats/nats-server.conf");
    writeFileSync(
      file,
      readFileSync(file, "utf8").replace(/^permissions.*/m, permissionsOf(publish, subscribe)),
    );
    process.kill(cluster.nats.pid!, "SIGHUP");
  };

  const subscription = "the subscription to kvorum-bulk\\.it\\.\\d\\.\\*";
  const denial = `n1: NATS denies publishing to kvorum-bulk\\.it\\.\\d\\.\\d and ${subscription}`;
  await untilStatus("status names both denials", (out) => new RegExp(denial).test(out));
  expect(await run("doctor")).toMatchObject({
    code: 1,
    out: expect.stringMatching(`nats permissions: ${denial}`),
  });

  allow(both, both);
  await untilStatus("the denials end", (out) => out.includes("placement") && !out.includes("NATS denies"));

  // The node has subscribed again, or the server would have nothing to deny.
  allow(both, main);
  await untilStatus("status names the later denial", (out) =>
    new RegExp(`n1: NATS denies ${subscription}`).test(out),
  );

  // R72: only the loss of the main lane makes a process unready.
  const router = cluster.router(1, [], { environment });
  await router.start();
  const members = [cluster.member("n1"), router];
  const untilReadiness = (what: string, status: number, text: string) =>
    until(what, async () => {
      const responses = await Promise.all(
        members.map(({ client }) => fetch(`http://127.0.0.1:${client.port}/readyz`)),
      );
      const bodies = await Promise.all(responses.map((response) => response.text()));
      return responses.every((response, at) => response.status === status && bodies[at]?.includes(text));
    });
  await untilReadiness("both are ready without the bulk lane", 200, "");
  allow('["other"]', both);
  // A denial on the bulk lane may precede it in the text.
  await untilReadiness("both name the denied publish", 503, "publishing to kvorum.it.");
  expect(await cluster.member("n1").metric("kvorum_node_ready")).toBe(0);
  allow(both, both);
  await untilReadiness("both are ready again", 200, "");
  process.kill(cluster.nats.pid!, "SIGKILL");
  await untilReadiness("both miss NATS", 503, "NATS is not connected");
});
