import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { parseTokenFile } from "#router/http";
import { readCredentials } from "./credentials.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-credentials-"));
afterAll(() => rmSync(folder, { recursive: true }));

function fileOf(name: string, content: string | Uint8Array): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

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
  const { tokens } = await readCredentials({ tokenFile: fileOf("tokens", content) });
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
  const error = String(await readCredentials({ tokenFile }).catch((thrown) => thrown));
  for (const part of [tokenFile, "line 2", want]) expect(error).toContain(part);
  expect(error).not.toContain("secret");
});

it("a prefix that starts with # is escaped", async () => {
  const { tokens } = await readCredentials({ tokenFile: fileOf("tokens", "one read \\#ci\ntwo read a#b") });
  expect(tokens?.map(({ prefix }) => String(prefix))).toEqual(["#ci", "a#b"]);
});

it("reads PEM files in UTF-16, and rejects a list of authorities that has none", async () => {
  const pem = (name: string): string =>
    readFileSync(new URL(`../../transport/testing/${name}.pem`, import.meta.url), "utf8");
  const tls = {
    certFile: fileOf("cert", utf16(pem("certificate"))),
    keyFile: fileOf("key", utf16(pem("key"))),
  };
  expect((await readCredentials({ tls })).tls).toEqual({ cert: pem("certificate"), key: pem("key") });
  const clientCaFile = fileOf("ca", "");
  await expect(readCredentials({ tls: { ...tls, clientCaFile } })).rejects.toThrow(
    `${clientCaFile}: is not PEM`,
  );
});
