// @module-tag slow
import { expect, it, onTestFinished } from "vitest";
import { realClock, silentLogger } from "#runtime";
import { startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";
import type { ServerOptions } from "../config/options.ts";
import { openNats } from "./nats.ts";

it("R72: the denials of a server that is only being tried do not cut a process off", async () => {
  const denying = `no_auth_user: u
    authorization { users: [{ user: u, password: p, permissions: { publish: other, subscribe: other } }] }`;
  const natsUrls: string[] = [];
  for (const configuration of ["", denying]) {
    const server = await startNatsServer({ port: await freePorts(1), configuration });
    onTestFinished(() => server.stop());
    natsUrls.push(server.url);
  }
  const options = { cluster: "c", natsUrls, natsPreferences: natsUrls.slice(0, 1), logger: silentLogger };
  const denied = new Set<string>();
  const { wires, selector, isCutOff } = await openNats(options as unknown as ServerOptions, {
    name: "n1",
    hasBulkWire: false,
    clock: realClock(),
    onDenied: ({ subject }) => denied.add(subject),
  });
  onTestFinished(() => wires[0].close());
  wires[0].subscribe("kvorum.c.1.*", () => {});
  await expect.poll(() => [...denied]).toEqual(expect.arrayContaining(["kvorum.c.1.*", "kvorum.c.1.1"]));
  expect([selector.server, isCutOff()]).toEqual([natsUrls[0], false]);
});
