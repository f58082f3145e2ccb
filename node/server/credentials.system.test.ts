import { generateKeyPairSync, type KeyObject } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { parseTokenFile } from "#router/http";
import { silentLogger as logger } from "#runtime";
import { type Credentials, readCredentials, reloadCredentials } from "./credentials.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-credentials-"));
afterAll(() => rmSync(folder, { recursive: true }));

function fileOf(name: string, content: string | Uint8Array): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

const pem = (name: string): string =>
  readFileSync(new URL(`../../transport/testing/${name}.pem`, import.meta.url), "utf8");
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");
const clean = "one admin\ntwo read a/\n";

it.each([
  { name: "UTF-16", content: utf16(clean) },
  { name: "a byte order mark before a comment", content: `\ufeff# admin\n${clean}` },
  { name: "CR line endings", content: clean.replaceAll("\n", "\r") },
  { name: "an indented comment, which is no token", content: `  # admin\n${clean}` },
  { name: "comments after the fields", content: "one admin # ops team\ntwo read a/ #ci\n" },
  {
    name: "Windows-1252 in comments",
    content: Buffer.from("# José\none admin # Zoë\ntwo read a/", "latin1"),
  },
])("a token file with $name equals the clean one", async ({ content }) => {
  const { tokens } = await readCredentials({ logger, tokenFile: fileOf("tokens", content) });
  expect(tokens).toHaveLength(2);
  expect(tokens).toEqual(parseTokenFile(clean));
});

it.each([
  { line: "secret read #ci", want: "could be a comment or a key prefix" },
  { line: "secret read #", want: "could be a comment or a key prefix" },
  { line: "secret\u200b read", want: "invisible character" },
  { line: "secret\u00a0read", want: "no-break space" },
  { line: "secret read a/\u200b", want: "is in the prefix" },
  { line: Buffer.from("secret read josé/", "latin1"), want: "not UTF-8" },
])("the token line $line is rejected: $want", async ({ line, want }) => {
  const tokenFile = fileOf("tokens", Buffer.concat([Buffer.from("one admin\n"), Buffer.from(line)]));
  const error = String(await readCredentials({ logger, tokenFile }).catch((thrown) => thrown));
  for (const part of [tokenFile, "line 2", want]) expect(error).toContain(part);
  expect(error).not.toContain("secret");
});

it("a prefix that starts with # is escaped", async () => {
  const { tokens } = await readCredentials({
    logger,
    tokenFile: fileOf("tokens", "one read \\#ci\ntwo read a#b"),
  });
  expect(tokens?.map(({ scopes }) => String(scopes[0]?.prefix))).toEqual(["#ci", "a#b"]);
});

it("reads PEM files in UTF-16, and rejects a list of authorities that has none", async () => {
  const tls = {
    certFile: fileOf("cert", utf16(pem("certificate"))),
    keyFile: fileOf("key", utf16(pem("key"))),
  };
  expect((await readCredentials({ logger, tls })).tls).toEqual({ cert: pem("certificate"), key: pem("key") });
  const clientCaFile = fileOf("ca", "");
  await expect(readCredentials({ logger, tls: { ...tls, clientCaFile } })).rejects.toThrow(
    `${clientCaFile}: is not PEM`,
  );
});

const good = { cert: pem("certificate"), key: pem("key"), ca: pem("authority"), now: "2030-01-01" };
const otherKey = ({ privateKey }: { privateKey: KeyObject }): string =>
  String(privateKey.export({ type: "pkcs8", format: "pem" }));

function filesOf({ cert, key, ca }: typeof good, tokens = clean): Parameters<typeof reloadCredentials>[0] {
  const tls = { certFile: fileOf("cert", cert), keyFile: fileOf("key", key), clientCaFile: fileOf("ca", ca) };
  return { tokenFile: fileOf("tokens", tokens), tls };
}

it.each([
  { want: "cert: the certificate expired at 2021-01-01", cert: pem("expired") },
  { want: "cert: the certificate is not valid before 2020-01-01", now: "2019-12-31" },
  { want: "cert: the certificate does not allow server authentication", cert: pem("client-only") },
  { want: "cert: the key does not belong", key: otherKey(generateKeyPairSync("ed25519")) },
  { want: "key values mismatch", key: otherKey(generateKeyPairSync("ec", { namedCurve: "P-256" })) },
  { want: "cannot set up TLS", cert: good.cert.slice(0, 200) },
  { want: "ca: the authority expired at 2021-01-01", ca: pem("expired") },
  { want: "ca: the file has no certificate", ca: good.key },
  { want: "ca: the file has no certificate, or a damaged one", ca: good.ca + good.ca.slice(0, 200) },
])("a reload replaces the tokens and keeps the certificates: $want", async ({ want, ...change }) => {
  const given = { ...good, ...change };
  const replaced: Credentials[] = [];
  const reload = reloadCredentials(filesOf(given), (one) => replaced.push(one), Date.parse(given.now));
  await expect(reload).rejects.toThrow(new RegExp(`^kept the current certificates: .*${want}`));
  expect(replaced).toEqual([{ tokens: parseTokenFile(clean) }]);
});

it("a reload with an empty token file replaces the certificates, whose authorities may include an expired one", async () => {
  const ca = pem("expired") + good.ca;
  const replaced: Credentials[] = [];
  const reload = reloadCredentials(filesOf({ ...good, ca }, ""), (one) => replaced.push(one));
  await expect(reload).rejects.toThrow(/^kept the current tokens: .* contains no tokens$/);
  expect(replaced).toEqual([{ tls: { cert: good.cert, key: good.key, clientCa: ca } }]);
});

it("an expired certificate is logged at start-up, and does not keep the node from starting", async () => {
  const logged: object[] = [];
  const files = filesOf({ ...good, cert: pem("expired") });
  const { tls } = await readCredentials({
    ...files,
    logger: { ...logger, error: (one) => logged.push(one) },
  });
  expect(tls?.cert).toBe(pem("expired"));
  expect(logged).toEqual([{ problem: expect.stringContaining("cert: the certificate expired at 2021") }]);
});
