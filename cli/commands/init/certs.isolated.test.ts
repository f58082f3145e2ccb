// @module-tag slow

import { spawnSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { authorityExpiryMs, certificatesOf } from "#transport";
import { createAuthority, issueCertificate } from "../../deployment/certificates.ts";
import { installScript } from "../../deployment/scripts.ts";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture, type Outcome } from "../../testing/fixture.ts";

const dayMs = 86_400_000;
const top = mkdtempSync(join(tmpdir(), "kvorum-certs-"));
let fixture: CliFixture;
let dir: string;

const kvorum = (...args: string[]): Promise<Outcome> => fixture.kvorum([...args, "--dir", dir]);
const read = (path: string): string => readFileSync(join(dir, path), "utf8");
const certificateOf = (host: string): X509Certificate => new X509Certificate(read(`hosts/${host}/cert.pem`));

beforeAll(async () => {
  fixture = await CliFixture.open();
  // A mock of ssh that fails for the hosts in DOWN. test/deploy uses real hosts.
  const ssh = '#!/bin/sh\nshift $(($# - 2)); cat >/dev/null; case " $DOWN " in *" $1 "*) exit 255 ;; esac\n';
  writeFileSync(join(top, "ssh"), ssh, { mode: 0o755 });
});
beforeEach(async () => {
  dir = join(mkdtempSync(join(top, "case-")), "my cluster");
  await kvorum("init", "a", "10.0.0.2");
});
afterAll(() => {
  fixture.close();
  rmSync(top, { recursive: true });
});

async function step(name: string): Promise<void> {
  const installed = /switch|drop/.test(name) ? ["--installed", "a,10.0.0.2"] : [];
  expect(await kvorum("certs", name, ...installed)).toMatchObject({ code: 0, err: "" });
}

function contents(): Record<string, string> {
  const paths = readdirSync(dir, { recursive: true, encoding: "utf8" });
  return Object.fromEntries(
    paths.filter((path) => statSync(join(dir, path)).isFile()).map((path) => [path, read(path)]),
  );
}

async function expectRejected(args: readonly string[], reason: string): Promise<void> {
  const before = contents();
  const { code, err } = await kvorum("certs", ...args);
  expect([code > 0, err]).toEqual([true, expect.stringContaining(reason)]);
  expect(contents()).toEqual(before);
}

function accepts(authorities: string, cert: string): boolean {
  return certificatesOf(authorities).some(({ publicKey }) => new X509Certificate(cert).verify(publicKey));
}

function travel(days: number): void {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + days * dayMs });
  onTestFinished(() => void vi.useRealTimers());
}

describe("renew", () => {
  it("replaces only the keys and certificates, which keep their names and last at most 825 days", async () => {
    const authority = { cert: read("ca.pem"), key: read("ca.key") };
    writeFileSync(join(dir, "hosts/a/cert.pem"), (await issueCertificate(authority, "alias.example")).cert);
    const before = contents();
    await step("renew");
    expect(
      Object.keys(before)
        .filter((path) => before[path] !== read(path))
        .sort(),
    ).toEqual(["10.0.0.2", "a"].flatMap((host) => [`hosts/${host}/cert.pem`, `hosts/${host}/key.pem`]));
    const renewed = certificateOf("a");
    expect(renewed.subjectAltName).toBe("DNS:alias.example");
    expect(Date.parse(renewed.validTo) - Date.parse(renewed.validFrom)).toBe(825 * dayMs - 1_000);
    expect(renewed.checkPrivateKey(createPrivateKey(read("hosts/a/key.pem")))).toBe(true);
    expect(statSync(join(dir, "hosts/a/key.pem")).mode & 0o777).toBe(0o600);
  });

  it("says that the authority is about to expire, and leaves an expired one to a rotation", async () => {
    travel(3_600);
    expect((await kvorum("certs", "renew")).out).toContain("The authority expires then too");
    travel(100);
    await expectRejected(["renew"], "it has expired");
    for (const name of ["add-authority", "switch-authority", "drop-authority"]) await step(name);
    expect(Date.parse(certificateOf("a").validTo)).toBeGreaterThan(Date.now() + 800 * dayMs);
  });

  it("keeps a certificate of another authority, and rejects a damaged list of authorities", async () => {
    const { cert } = await issueCertificate(await createAuthority("own"), "a");
    writeFileSync(join(dir, "hosts/a/cert.pem"), cert);
    await expectRejected(["renew"], "cert.pem is from another authority");
    rmSync(join(dir, "hosts/a/cert.pem"));
    await step("renew");
    appendFileSync(join(dir, "hosts/a/ca.pem"), cert.slice(0, 200));
    await expectRejected(["renew"], "hosts/a/ca.pem has no certificate, or a damaged one");
  });

  it("replaces the scripts of an earlier release, and keeps them", async () => {
    for (const path of ["deploy.sh", "hosts/a/install.sh"]) writeFileSync(join(dir, path), "earlier");
    await step("renew");
    expect([read("deploy.sh.old"), read("hosts/a/install.sh.old")]).toEqual(["earlier", "earlier"]);
    expect(read("hosts/a/install.sh")).toBe(read("hosts/10.0.0.2/install.sh"));
  });
});

it("init --update-scripts replaces only the scripts, and needs no key of the authority", async () => {
  rmSync(join(dir, "ca.key"));
  const current = contents();
  expect((await kvorum("init", "--update-scripts")).out).toContain("up to date");
  writeFileSync(join(dir, "hosts/a/install.sh"), "earlier");
  expect(await kvorum("init", "--update-scripts", "a")).toMatchObject({ code: 2 });
  expect(await kvorum("init")).toMatchObject({ code: 2, err: "kvorum: init: <host> is missing\n" });
  expect(await kvorum("init", "--update-scripts")).toMatchObject({ code: 0, err: "" });
  expect(contents()).toEqual({ ...current, "hosts/a/install.sh.old": "earlier" });
});

describe("a rotation", () => {
  it("has steps that accept each other's certificates, and drops only the old authority", async () => {
    const [old, other] = [read("ca.pem"), (await createAuthority("other")).cert];
    for (const path of ["ca.pem", "hosts/a/ca.pem"]) writeFileSync(join(dir, path), other + old);
    for (const name of ["add-authority", "renew", "switch-authority", "renew", "drop-authority"]) {
      const [authorities, cert] = [read("hosts/a/ca.pem"), read("hosts/a/cert.pem")];
      await step(name);
      expect(accepts(authorities, read("hosts/10.0.0.2/cert.pem")), name).toBe(true);
      expect(accepts(read("hosts/10.0.0.2/ca.pem"), cert), name).toBe(true);
    }
    expect(read("ca.pem")).toBe(other + read("hosts/10.0.0.2/ca.pem"));
    expect(read("hosts/a/ca.pem")).toBe(read("ca.pem"));
    expect(accepts(old, read("hosts/a/cert.pem"))).toBe(false);
    expect(readdirSync(dir).filter((name) => name.endsWith(".key"))).toEqual(["ca.key"]);
  });

  it("rejects a step out of order, and one that a host is not ready for", async () => {
    await expectRejected(["drop-authority"], "no rotation is in progress");
    await step("add-authority");
    for (const name of ["add-authority", "drop-authority"])
      await expectRejected([name], "the next step is kvorum certs switch-authority");
    await expectRejected(["switch-authority", "--installed", "a"], "has not reached 10.0.0.2:");
    await expectRejected(["switch-authority", "--installed", "z"], "z has no folder");
    await step("switch-authority");
    await expectRejected(["drop-authority"], "has not reached a, 10.0.0.2:");
  });

  it("keeps the old authority while a host that has missed the second step depends on it", async () => {
    await step("add-authority");
    renameSync(join(dir, "hosts/a"), join(dir, "a"));
    await kvorum("certs", "switch-authority", "--installed", "10.0.0.2");
    renameSync(join(dir, "a"), join(dir, "hosts/a"));
    await expectRejected(
      ["drop-authority", "--installed", "a,10.0.0.2"],
      "a still has a certificate of the old",
    );
    for (const name of ["renew", "drop-authority"]) await step(name);
  });

  it("loses no key if the guide's commands to go back are run at the first step", async () => {
    await step("add-authority");
    const before = contents();
    const guide = readFileSync(join(import.meta.dirname, "../../../docs/guides/certificates.md"), "utf8");
    const input = guide
      .match(/^mv .*/gm)
      ?.join("\n")
      .replaceAll("kvorum-prod/", "");
    expect(spawnSync("sh", { input, cwd: dir, encoding: "utf8" }).stderr).toContain("ca.old.key");
    expect(contents()).toEqual(before);
  });

  it("covers a host and a client that are added meanwhile, and can go back a step", async () => {
    const old = read("ca.pem");
    travel(10);
    await step("add-authority");
    const expiry = (): number | undefined => authorityExpiryMs(read("ca.pem"), read("hosts/a/cert.pem"), 0);
    const oldExpiry = expiry() ?? 0;
    await kvorum("init", "--add", "d");
    await kvorum("certs", "issue", "web");
    await expectRejected(["issue", "a"], "already has a certificate");
    await expectRejected(["switch-authority", "--installed", "a,10.0.0.2"], "has not reached d, web:");
    await kvorum("certs", "switch-authority", "--installed", "a,10.0.0.2,d,web");
    expect(expiry()).toBeGreaterThan(oldExpiry);
    for (const path of ["hosts/d", "clients/web"]) {
      expect(read(`${path}/ca.pem`)).toBe(read("ca.pem"));
      expect(accepts(old, read(`${path}/cert.pem`))).toBe(false);
    }
    renameSync(join(dir, "ca.key"), join(dir, "ca.new.key"));
    renameSync(join(dir, "ca.old.key"), join(dir, "ca.key"));
    await step("renew");
    expect(accepts(old, read("hosts/d/cert.pem"))).toBe(true);
    expect((await kvorum("certs")).out).toMatch(
      /issuing\n.*trusted\n[\s\S]*next step is kvorum certs switch-authority/,
    );
  });

  it("is finished by the next command if it is interrupted between two files", async () => {
    await step("add-authority");
    const obstacle = join(dir, "hosts/a/key.pem.tmp");
    mkdirSync(obstacle);
    const { err } = await kvorum("certs", "switch-authority", "--installed", "a,10.0.0.2");
    expect(err).toContain("is not finished");
    const isPair = (): boolean =>
      certificateOf("a").checkPrivateKey(createPrivateKey(read("hosts/a/key.pem")));
    expect(isPair()).toBe(false);
    rmSync(obstacle, { recursive: true });
    expect((await kvorum("certs")).out).toContain("next step is kvorum certs drop-authority");
    expect([isPair(), existsSync(join(dir, ".pending"))]).toEqual([true, false]);
  });
});

describe("commands that run at once", () => {
  it("never give two hosts one ID, or lose a host", async () => {
    const outcomes = await Promise.all(["c", "d"].map((host) => kvorum("init", "--add", host)));
    for (const { err } of outcomes) expect(err).toMatch(/^$|another command is changing/);
    const ids = readdirSync(join(dir, "hosts")).map(
      (host) => JSON.parse(read(`hosts/${host}/kvorum.json`)).node_id,
    );
    const hosts = 2 + outcomes.filter(({ code }) => code === 0).length;
    expect([new Set(ids).size, JSON.parse(read("admin.json")).url.length]).toEqual([hosts, hosts]);
    expect(readdirSync(dir).filter((name) => name.startsWith(".lock"))).toEqual([]);
  });

  it("ignore the lock of a killed command, but not that of another machine", async () => {
    const { pid } = spawnSync("true");
    writeFileSync(join(dir, `.lock.${pid}.0.${encodeURIComponent(hostname())}`), "");
    await step("renew");
    const foreign = join(dir, `.lock.${pid}.0.other.example`);
    writeFileSync(foreign, "");
    await expectRejected(["renew"], `if it has ended, delete ${foreign}`);
    expect((await kvorum("certs")).code).toBe(0);
  });
});

it("deploy.sh continues past a dead host, lists what it lacks, and installs an added host last", async () => {
  const deploy = (down: string, ...args: string[]) =>
    spawnSync(join(dir, "deploy.sh"), args, {
      encoding: "utf8",
      env: { PATH: `${top}:${process.env["PATH"]}`, DOWN: down },
    });
  expect(deploy("", "10.0.0.2")).toMatchObject({
    status: 0,
    stdout: expect.stringContaining("a was not named, and is out of date: all files"),
  });
  await step("add-authority");
  expect(deploy("10.0.0.2")).toMatchObject({
    status: 1,
    stderr: expect.stringContaining("10.0.0.2 is out of date: ca.pem cert.pem key.pem\n"),
  });
  await expectRejected(["switch-authority"], "has not reached 10.0.0.2:");
  await kvorum("init", "--add", "0.example");
  const { status, stdout } = deploy("10.0.0.2", "0.example");
  expect([status, stdout.match(/(?<=^== ).*/gm)]).toEqual([0, ["10.0.0.2", "a", "0.example"]]);
  expect(stdout).toContain("10.0.0.2 was not named, and is out of date");
});

it("install.sh rejects a skipped step, and a key of another certificate", async () => {
  const installed = mkdtempSync(join(top, "installed-"));
  for (const name of ["ca.pem", "cert.pem"]) copyFileSync(join(dir, "hosts/a", name), join(installed, name));
  const [, program] = /^check_certificates\(\).*?<<'END'\n(.*?)^END$/ms.exec(installScript)!;
  const input = program!.replace("/etc/kvorum", installed);
  const problem = (): string =>
    spawnSync(process.execPath, ["-", join(dir, "hosts/a")], { input, encoding: "utf8" }).stdout;
  await step("add-authority");
  expect(problem()).toBe("");
  await step("switch-authority");
  expect(problem()).toContain("missed a step");
  copyFileSync(join(dir, "ca.key"), join(dir, "hosts/a/key.pem"));
  expect(problem()).toBe("key.pem does not belong to cert.pem\n");
});

it("node --check-config accepts a host's token file, and names a bad line", async () => {
  const flags = "--check-config --name=n1 --cluster=c --nats=nats://127.0.0.1:1 --http=127.0.0.1:1".split(
    " ",
  );
  const check = (): Promise<Outcome> =>
    fixture.kvorum(["node", ...flags, `--data=${dir}/data`, `--token-file=${dir}/hosts/a/tokens`]);
  expect(await check()).toMatchObject({ code: 0, err: "" });
  appendFileSync(join(dir, "hosts/a/tokens"), "secret raed\n");
  expect(await check()).toMatchObject({ code: 1, err: expect.stringContaining("tokens: line 5") });
});

it.each([
  [100.5, /^ok +certificates: --nats-tls-ca of 127\S+ expires in 100 days/m],
  [29.5, /^warning +certificates: --nats-tls-ca of 127\S+ expires in 29 days/m],
  [-1, /^failed +certificates: --nats-tls-ca of 127\S+ has expired/m],
])("doctor judges a certificate with %s days left", async (days, line) => {
  const body = Object.entries({ tls_cert: 500, nats_tls_ca: days })
    .map(
      ([file, left]) =>
        `kvorum_certificate_expiry_timestamp_seconds{file="${file}"} ${(Date.now() + left * dayMs) / 1000}\n`,
    )
    .join("");
  fixture.respond = ({ url }) => ({
    body: url === "/metrics" ? body : JSON.stringify({ ...healthyCluster, items: [] }),
  });
  const { code, out } = await fixture.kvorum(["doctor"]);
  expect([code, out]).toEqual([days < 0 ? 1 : 0, expect.stringMatching(line)]);
});
