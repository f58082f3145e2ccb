import { mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { parseTokenFile } from "#router/http";
import { realClock, silentLogger } from "#runtime";
import { expiryValues } from "./certificate-expiry.ts";
import { watchCredentials } from "./credential-watch.ts";
import { type Credentials, readCredentials, reloadCredentials } from "./credentials.ts";

const pathOf = (name: string): string => join(import.meta.dirname, `../../transport/testing/${name}.pem`);
const pem = (name: string): string => readFileSync(pathOf(name), "utf8");
const first = { tokens: "one admin\n", cert: pem("certificate"), key: pem("key") };
/** This file has the certificate and its key. */
const renewed = { cert: pem("renewed"), key: pem("renewed") };

/** A secret as Kubernetes mounts it, and a watch whose polls the test runs. */
async function mountedSecret() {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-watch-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const swap = (change: Partial<typeof first>): void => {
    const version = mkdtempSync(join(folder, "..version"));
    for (const [name, text] of Object.entries({ ...first, ...change }))
      writeFileSync(join(version, name), text);
    symlinkSync(version, join(folder, "..next"));
    renameSync(join(folder, "..next"), join(folder, "..data"));
  };
  swap({});
  for (const name of Object.keys(first)) symlinkSync(`..data/${name}`, join(folder, name));
  const files = {
    tokenFile: join(folder, "tokens"),
    tls: { certFile: join(folder, "cert"), keyFile: join(folder, "key") },
  };
  let current = await readCredentials({ ...files, logger: silentLogger });
  const [replaced, errors, timers]: [Credentials[], object[], Set<() => unknown>] = [[], [], new Set()];
  const time = { wallMs: Date.parse("2030-01-01") };
  const replace = (credentials: Credentials): void => {
    replaced.push(credentials);
    current = { ...current, ...credentials };
  };
  const cancel = watchCredentials({
    files,
    clock: {
      ...realClock(),
      wallMicros: () => time.wallMs * 1000,
      after: (_, run) => {
        timers.add(run);
        return () => void timers.delete(run);
      },
    },
    logger: { ...silentLogger, error: (fields) => errors.push(fields) },
    current: () => current,
    replace,
  });
  const poll = async (times: number): Promise<void> => {
    for (let i = 0; i < times; i++) for (const run of [...timers]) await (timers.delete(run) && run());
  };
  return { files, swap, poll, cancel, replace, replaced, errors, timers, time };
}

it("loads a swapped secret once, and nothing while the files are unchanged", async () => {
  const { swap, poll, cancel, replaced, errors, timers } = await mountedSecret();
  await poll(3);
  expect(replaced).toEqual([]);
  swap({ tokens: "two read\n", ...renewed });
  await poll(4);
  expect(replaced).toEqual([{ tokens: parseTokenFile("two read") }, { tls: renewed }]);
  expect(errors).toEqual([]);
  cancel();
  expect(timers.size).toBe(0);
});

it("drops a token that a signal has loaded, if the file then returns to its former contents", async () => {
  const { files, swap, poll, replace, replaced, time } = await mountedSecret();
  await poll(3);
  swap({ tokens: `${first.tokens}brief admin\n` });
  await reloadCredentials(files, replace, time.wallMs);
  swap({});
  await poll(2);
  expect(replaced.at(-1)).toEqual({ tokens: parseTokenFile(first.tokens) });
});

it("does not load a token line that one poll finds without its prefix", async () => {
  const { files, poll, replaced } = await mountedSecret();
  writeFileSync(files.tokenFile, "two write");
  await poll(1);
  writeFileSync(files.tokenFile, "two write a/\n");
  await poll(2);
  expect(replaced).toEqual([{ tokens: parseTokenFile("two write a/") }]);
});

it("logs a half-written pair once, loads the tokens meanwhile, and the pair when it is whole", async () => {
  const { files, swap, poll, replaced, errors } = await mountedSecret();
  swap({ tokens: "two read\n", cert: pem("renewed"), key: first.key });
  await poll(5);
  expect(errors).toEqual([{ problem: expect.stringContaining("kept the current certificates") }]);
  expect(replaced).toEqual([{ tokens: parseTokenFile("two read") }]);
  rmSync(files.tls.keyFile);
  await poll(4);
  expect(errors.slice(1)).toEqual([{ problem: expect.stringContaining("key cannot be read") }]);
  writeFileSync(files.tls.keyFile, renewed.key);
  await poll(2);
  expect(replaced.at(-1)?.tls?.cert).toBe(pem("renewed"));
});

it("loads a certificate when it becomes valid", async () => {
  const { swap, poll, replaced, errors, time } = await mountedSecret();
  time.wallMs = Date.parse("2019-01-01");
  swap(renewed);
  await poll(3);
  expect([replaced, errors]).toEqual([[], [{ problem: expect.stringContaining("not valid before") }]]);
  time.wallMs = Date.parse("2030-01-01");
  await poll(1);
  expect(replaced).toHaveLength(1);
});

it("exports the expiry of each certificate in use, and ignores an expired authority beside a valid one", () => {
  const expiries = (...args: [Parameters<typeof expiryValues>[0], Parameters<typeof expiryValues>[1]]) =>
    expiryValues(...args, Date.parse("2030-01-01")).kvorum_certificate_expiry_timestamp_seconds;
  const expired = Date.parse("2021-01-01") / 1000;
  const valid = expect.toSatisfy((seconds: number) => seconds > Date.parse("2030-01-01") / 1000);
  expect(expiries(undefined, {})).toEqual({});
  expect(
    expiries(
      { cert: pem("expired"), key: first.key, clientCa: pem("expired") + pem("authority") },
      { tls: { caFile: pathOf("expired"), certificate: { certFile: pathOf("renewed"), keyFile: "" } } },
    ),
  ).toEqual({ tls_cert: expired, tls_client_ca: valid, nats_tls_cert: valid, nats_tls_ca: expired });
  expect(expiries(undefined, { tls: { caFile: pathOf("missing") } })).toEqual({});
});
