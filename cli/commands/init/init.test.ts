// @module-tag slow
import { spawnSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { parseKeyFile } from "#backup";
import { keyFileOf, newKey, oldKey } from "#backup/testing";
import { silentLogger } from "#runtime";
import { NatsDialer, startNatsServer } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { startClosed } from "../../args/flags.ts";
import { fileKey, resolve } from "../../args/setting.ts";
import { createFolders } from "../../deployment/folder.ts";
import { installScript } from "../../deployment/scripts.ts";
import { CliFixture, type Outcome } from "../../testing/fixture.ts";
import { storeSettings } from "../backup/flags.ts";
import { commands } from "../catalog.ts";
import { planHost } from "../host/plan.ts";
import { nodeOptions } from "../server/server.ts";

const three = ["a.example", "10.0.0.2", "[2001:DB8:0::3]"];
const top = mkdtempSync(join(tmpdir(), "kvorum-init-"));
let fixture: CliFixture;
let parent: string;
let dir: string;

beforeAll(async () => {
  fixture = await CliFixture.open();
});
beforeEach(() => {
  parent = mkdtempSync(join(top, "case-"));
  dir = join(parent, "my cluster");
});
afterAll(() => {
  fixture.close();
  rmSync(top, { recursive: true });
});

const init = (...args: string[]): Promise<Outcome> => fixture.kvorum(["init", "--dir", dir, ...args]);
const read = (path: string): string => readFileSync(join(dir, path), "utf8");

function contents(): Record<string, string> {
  const paths = readdirSync(dir, { recursive: true, encoding: "utf8" });
  return Object.fromEntries(
    paths.filter((path) => statSync(join(dir, path)).isFile()).map((path) => [path, read(path)]),
  );
}

/** Resolves a written configuration file as `command` does, which must know each of its keys. */
function valuesOf(command: string, path: string) {
  const { settings } = commands.find(({ name }) => name === command)!;
  const file = { path, keys: JSON.parse(read(path)) };
  return resolve(
    settings,
    { flags: new Map(), environment: {}, file },
    settings.map(({ flag }) => fileKey(flag)),
  );
}

describe("a new cluster", () => {
  it.each([
    [[], "range", 1],
    [["--shards", "8"], "hash", 8],
    [["--partition", "hash"], "hash", 16],
    [["--partition", "range", "--shards", "2"], "range", 2],
  ])("with %j has a %s keyspace of %i shards", async (flags, partition, shards) => {
    await init(...flags, ...three);
    const { founding } = nodeOptions(valuesOf("node", "hosts/a.example/kvorum.json"));
    expect(founding).toMatchObject({ partition, shards });
    expect(founding?.prefersRange === true).toBe(flags.length === 0);
  });

  it("has a valid node configuration for each host, and one for the operator", async () => {
    expect(await init("--shards", "8", "--labels", "zone=z", ...three)).toMatchObject({ code: 0, err: "" });
    expect(readdirSync(parent)).toEqual(["my cluster"]);
    expect(nodeOptions(valuesOf("node", "hosts/2001:db8::3/kvorum.json"))).toMatchObject({
      name: "n3",
      nodeId: 3,
      cluster: "prod",
      labels: { host: "2001:db8::3", zone: "z" },
      http: { host: "::", port: 7401 },
      advertise: "2001:db8::3",
      natsUrls: ["tls://a.example:4222", "tls://10.0.0.2:4222", "tls://[2001:db8::3]:4222"],
      natsMaxPendingBytes: 256 * 2 ** 20,
      founding: { expect: 3, shards: 8, replicas: 3, historyMs: 24 * 3_600_000, prefersHistory: true },
    });
    valuesOf("status", "admin.json");
    const { token, url, tls_ca: ca } = JSON.parse(read("admin.json"));
    expect(read("hosts/a.example/tokens")).toContain(`${token} admin:admin\n`);
    expect(read("hosts/a.example/tokens")).toContain(`${read("metrics.token").trim()} metrics:metrics\n`);
    expect([url[2], ca]).toEqual(["https://[2001:db8::3]:7401", join(dir, "ca.pem")]);
  });

  it("R109: each host prefers its own NATS server, then those of its zone", async () => {
    await init("--labels", "zone=x", "a", "b");
    await init("--add", "--labels", "zone=y", "c");
    await init("--add", "--labels", "zone=x", "d");
    await init("--add", "e", "f");
    const preferredBy = (host: string): string | undefined =>
      nodeOptions(valuesOf("node", `hosts/${host}/kvorum.json`))
        .natsPreferences?.map((url) => new URL(url).hostname)
        .join("");
    expect([..."abcdef"].map(preferredBy)).toEqual(["abd", "bad", "c", "dab", "e", "f"]);
  });

  it("keeps each secret in files of mode 0600, prints none, and gives no host the authority's key", async () => {
    const { out } = await init(...three);
    const isSecret = /PRIVATE KEY|[\da-f]{64}/;
    expect(out).not.toMatch(isSecret);
    const secrets = Object.entries(contents()).filter(([, text]) => isSecret.test(text));
    expect(secrets).toHaveLength(6 + 3 * 3);
    for (const [path] of secrets) expect(statSync(join(dir, path)).mode & 0o777, path).toBe(0o600);
    expect(statSync(dir).mode & 0o777).toBe(0o700);
    expect(secrets.filter(([, text]) => text === read("ca.key")).map(([path]) => path)).toEqual(["ca.key"]);
  });

  it("has certificates that name only their own host", async () => {
    const long = `${"x".repeat(63)}.${"y".repeat(60)}.org`;
    await init(...three, long);
    const authority = new X509Certificate(read("ca.pem"));
    const names = ["a.example", "10.0.0.2", "2001:db8::3", long].map((host) => {
      const certificate = new X509Certificate(read(`hosts/${host}/cert.pem`));
      expect(certificate.verify(authority.publicKey) && !certificate.ca).toBe(true);
      expect(certificate.checkPrivateKey(createPrivateKey(read(`hosts/${host}/key.pem`)))).toBe(true);
      return certificate.subjectAltName;
    });
    expect(names).toEqual([
      "DNS:a.example",
      "IP Address:10.0.0.2",
      "IP Address:2001:DB8:0:0:0:0:0:3",
      `DNS:${long}`,
    ]);
  });

  it("has a NATS server that admits its own host, and not one of another authority", async () => {
    await init("127.0.0.1");
    const [own, other] = [join(dir, "hosts/127.0.0.1"), join(parent, "other/hosts/127.0.0.1")];
    await fixture.kvorum(["init", "--dir", join(parent, "other"), "127.0.0.1"]);
    const configuration = read("hosts/127.0.0.1/nats-server.conf")
      .replace(/^port: 4222$/m, "")
      .replaceAll("/etc/kvorum", own)
      .replaceAll(/\b6222\b/g, `${await freePorts(1)}`)
      .replace("cluster {", "cluster { host: 127.0.0.1");
    const server = await startNatsServer({ port: await freePorts(1), configuration });
    onTestFinished(() => server.stop());
    const connect = (folder: string) =>
      new NatsDialer({
        servers: [`tls://127.0.0.1:${server.port}`],
        name: "test",
        logger: silentLogger,
        timeoutMs: folder === own ? 30_000 : 1,
        tls: {
          caFile: join(dir, "ca.pem"),
          certificate: { certFile: join(folder, "cert.pem"), keyFile: join(folder, "key.pem") },
        },
      }).connect();
    await (await connect(own)).close();
    await expect(connect(other)).rejects.toThrow("no connection to NATS");
  });

  it("runs several nodes on each host with --nodes", async () => {
    await init("--nodes", "4", "a", "b", "c");
    expect(read("hosts/b/kvorum.service")).toContain("/kvorum host --config");
    const nodes = planHost(valuesOf("host", "hosts/b/kvorum.json"), { cores: 64, entries: [] });
    expect(nodes.map(({ flags }) => flags[flags.indexOf("--node-id") + 1])).toEqual(["5", "6", "7", "8"]);
    expect(nodes[3]?.flags.join(" ")).toContain("--advertise b");
    expect(read("hosts/b/nats-server.conf")).toContain("kvorum.prod.*.12");
  });

  it("has one replica, and says so, with fewer than three hosts", async () => {
    expect((await init("a", "b")).out).toContain("no host may fail");
    expect(JSON.parse(read("hosts/a/kvorum.json"))).toMatchObject({ replicas: 1, bootstrap_expect: 2 });
  });

  it.each([
    ["7d", 7 * 86_400_000],
    ["1500ms", 1_500],
    ["off", undefined],
  ])("is founded with --history %s", async (history, ms) => {
    await init("--history", history, "a");
    expect(nodeOptions(valuesOf("node", "hosts/a/kvorum.json")).founding?.historyMs).toBe(ms);
  });

  it("is never written over an existing folder", async () => {
    await init(...three);
    const before = contents();
    expect(await init("d.example")).toMatchObject({
      code: 1,
      err: expect.stringContaining("already exists"),
    });
    expect(contents()).toEqual(before);
  });

  it.each([
    ...[
      "a..b",
      "a.",
      "a_b",
      "a b",
      "../x",
      "a;id",
      "$(id)",
      'a"',
      "a\nb",
      "root@a",
      "a:7401",
      "a=2",
      "bücher.example",
    ]
      .concat("1.2.3", "10.0.0.256", "0x7f", "fe80::1%eth0", "x".repeat(64), `${"x.".repeat(64)}x`)
      .map((host): [string[], string] => [["ok", host], "expected an IP address or a host name"]),
    [["ok", ""], "is empty"],
    [["a", "A"], "a is given twice"],
    [["2001:db8::1", "[2001:db8:0::1]"], "is given twice"],
    [["a", "localhost"], "loopback"],
    [["0.0.0.0"], "not the address of one host"],
    [["--node-id", "2", "a"], "--node-id needs --add"],
    [["--labels", "host=h", "a"], "the label host"],
    [["--history", "2y", "a"], "from 1s to 365d"],
    ...["archive", "/", "/a b", "/a/../etc", "/a%h", "/a\nUser=root", "/$HOME", "https://u:p@h/x"].map(
      (path): [string[], string] => [["--backup", path, "a"], "or an absolute path"],
    ),
    [["--backup", "", "a"], "--backup"],
    [["--backup", "/tmp/archive", "a"], "cannot keep an archive in /tmp"],
    [["--backup", "/var/lib/kvorum/", "a"], "cannot keep an archive in /var/lib/kvorum"],
    [["--backup", "s3://key:secret@bucket", "a"], "no login"],
    [["--backup", "s3://bucket/a%h", "a"], "the path in s3://bucket"],
    [["--backup", "/mnt/a", "--backup-host", "b", "a"], "b is not among the hosts"],
    [["--backup", "/mnt/a", "--backup-keep", "14", "a"], "or forever"],
    [["--backup-keep", "14d", "a"], "--backup-keep needs --backup"],
    [["--backup-role", "admin", "a"], "--backup-role needs --backup"],
    [["--standby", "/a;id", "a"], "--standby: expected s3://"],
    [["--standby-host", "a", "a"], "--standby-host needs --standby"],
    [["--standby", "/mnt/a", "--start-closed", "a"], "cannot become a standby"],
    [["--standby", "/mnt/a", "--backup", "/mnt/a/", "a"], "another place than --standby"],
    [["--encryption-key-file", "keys", "a"], "needs --backup or --standby"],
    [["--backup", "/mnt/a", "--encryption-key-file", "missing", "a"], "--encryption-key-file: ENOENT"],
    [
      ["--backup", "/mnt/a", "--standby", "s3://backups", "--s3-sse", "AES256", "a"],
      "needs --backup with s3://",
    ],
    [Array.from({ length: 100 }, (_, at) => `h${at}`), "at most 99 hosts"],
  ])("is not written for the arguments %j", async (args, message) => {
    expect(await init(...args)).toMatchObject({ code: 2, err: expect.stringContaining(message) });
    expect(readdirSync(parent)).toEqual([]);
  });

  it("has a deploy script that checks its arguments before it contacts a host", async () => {
    await init(...three);
    const deploy = (...args: string[]): string =>
      spawnSync(join(dir, "deploy.sh"), args, { encoding: "utf8" }).stderr;
    expect(deploy("missing.tgz")).toContain("missing.tgz does not exist");
    expect(deploy("z.example")).toContain("z.example has no folder");
  });

  it("has a deploy script that restarts a host only after can-stop has passed for its nodes (R72)", async () => {
    await init("--nodes", "2", "a.example", "b.example", "c.example");
    const record = (name: string, code: string): void =>
      writeFileSync(join(parent, name), `#!/bin/sh\n${code}\n`, { mode: 0o755 });
    record(
      "ssh",
      'shift $(($# - 2)); if grep "^systemctl restart kvorum$" >/dev/null; then echo "did restart $1"; fi',
    );
    record("kvorum", 'echo "did $2 $3"; [ "$3" != n3-2 ]');
    const env = { PATH: `${parent}:${process.env["PATH"]}` };
    const { status, stdout, stderr } = spawnSync(join(dir, "deploy.sh"), ["--restart"], {
      env,
      encoding: "utf8",
    });
    expect(stdout.match(/(?<=^did ).*/gm)).toEqual([
      "can-stop n1-1",
      "can-stop n1-2",
      "restart a.example",
      "can-stop n3-1",
      "can-stop n3-2",
    ]);
    expect([status, stderr]).toEqual([1, expect.stringContaining("b.example and the hosts after it")]);
  });

  it("has a deploy script that stops all hosts before it starts any, and leaves none stopped (R141)", async () => {
    await init("--backup", "/mnt/backup", "a", "b");
    const ssh = `shift $(($# - 2)); line=$(grep -a '^systemctl st[a-z]* kvorum') || exit 0
      echo "did $1: $line"; [ "$1 $line" != "a systemctl stop kvorum" ]`;
    writeFileSync(join(parent, "ssh"), `#!/bin/sh\n${ssh}\n`, { mode: 0o755 });
    const env = { PATH: `${parent}:${process.env["PATH"]}` };
    const { status, stdout, stderr } = spawnSync(join(dir, "deploy.sh"), ["--restart-all"], {
      env,
      encoding: "utf8",
    });
    expect(stdout.match(/(?<=^did ).*/gm)).toEqual([
      "a: systemctl stop kvorum",
      "b: systemctl stop kvorum kvorum-backup",
      "a: systemctl start kvorum",
      "b: systemctl start kvorum kvorum-backup",
    ]);
    expect([status, stderr]).toEqual([1, expect.stringContaining("could not stop a.")]);
  });
});

describe("--backup", () => {
  const backupFiles = (): string[] =>
    Object.keys(contents())
      .filter((path) => path.includes("backup"))
      .sort();
  const commandOf = (host: string): string =>
    /^ExecStart=\S+ (.*)/m.exec(read(`hosts/${host}/kvorum-backup.service`))![1]!;

  it("gives the last host a follower with a backup token of its own, which every node knows", async () => {
    const { out } = await init("--backup", "s3://backups/prod", "a", "b", "c");
    expect(out).toContain(`Enter the credentials in ${join(dir, "hosts/c/backup.env")}`);
    expect(backupFiles()).toEqual(
      ["backup.env", "backup.json", "kvorum-backup.service"].map((name) => `hosts/c/${name}`),
    );
    for (const name of ["backup.env", "backup.json"])
      expect(statSync(join(dir, "hosts/c", name)).mode & 0o777).toBe(0o600);
    expect(commandOf("c")).toBe(
      "backup s3://backups/prod --follow --keep 14d --metrics 127.0.0.1:7490 --config /etc/kvorum/backup.json",
    );
    valuesOf("backup", "hosts/c/backup.json");
    const { token, url } = JSON.parse(read("hosts/c/backup.json"));
    expect(url).toEqual(["https://a:7401", "https://b:7401", "https://c:7401"]);
    expect(out + read("read.token") + read("hosts/c/kvorum-backup.service")).not.toContain(token);
    for (const host of ["a", "b", "c"])
      expect(read(`hosts/${host}/tokens`)).toContain(`${token} backup:backup\n`);
  });

  it("omits the stored tokens only on request", async () => {
    await init("--backup", "/mnt/a", "--backup-role", "read", "a");
    const { token, without_tokens: withoutTokens } = JSON.parse(read("hosts/a/backup.json"));
    expect([withoutTokens, read("hosts/a/tokens")]).toEqual([
      true,
      expect.stringContaining(`${token} backup:read\n`),
    ]);
    valuesOf("backup", "hosts/a/backup.json");
  });

  it("has a deploy script that fails if the backup of an added host does not start", async () => {
    await init("a");
    await init("--add", "--backup", "/mnt/archive", "b");
    writeFileSync(join(parent, "ssh"), "#!/bin/sh\n! grep -q 'kvorum_backup_(active'\n", { mode: 0o755 });
    const env = { PATH: `${parent}:${process.env["PATH"]}` };
    const { status, stderr } = spawnSync(join(dir, "deploy.sh"), ["b"], { env, encoding: "utf8" });
    expect([status, stderr]).toEqual([1, expect.stringContaining("the backup has not started")]);
  });

  it("lets the follower of a directory write only there, and only once it is mounted", async () => {
    await init("--backup", "/mnt/archive/", "--backup-host", "A", "--backup-keep", "forever", "a", "b");
    expect(backupFiles()).toEqual(["hosts/a/backup.json", "hosts/a/kvorum-backup.service"]);
    expect(commandOf("a")).toMatch(/^backup \/mnt\/archive --follow --metrics /);
    expect(read("hosts/a/kvorum-backup.service").split("\n")).toEqual(
      expect.arrayContaining([
        "ProtectSystem=strict",
        "ReadWritePaths=/mnt/archive",
        "RequiresMountsFor=/mnt/archive",
      ]),
    );
  });

  it("writes a typed --backup-keep as one word", async () => {
    await init("--backup", "/mnt/archive", "--backup-keep", "1 min 30 s", "a");
    expect(commandOf("a")).toContain(" --keep 90000ms --metrics ");
  });

  it("with --add calls only the nodes that know its token", async () => {
    await init("a", "b", "c");
    expect(backupFiles()).toEqual([]);
    await init("--add", "--backup", "/mnt/archive", "d");
    const { token, url } = JSON.parse(read("hosts/d/backup.json"));
    expect(url).toEqual(["https://d:7401"]);
    expect(read("hosts/d/tokens")).toBe(`${read("hosts/a/tokens")}${token} backup:backup\n`);
  });
});

describe("--standby", () => {
  it.each([
    [[], true],
    [["--no-with-configuration"], false],
  ])("with the primary's credentials and %j follows its stored tokens: %s", async (flags, follows) => {
    await init("a");
    const primary = dir;
    dir = join(parent, "west");
    await init("--standby", "/mnt/a", "--credentials-from", primary, ...flags, "x");
    expect(JSON.parse(read("hosts/x/standby.json"))).toMatchObject({ with_configuration: follows });
  });

  it("gives a host a follower with an admin token of its own, beside a backup", async () => {
    const flags =
      "--standby s3://backups/a --standby-host a --with-configuration --backup /mnt/b --backup-role admin";
    expect((await init(...flags.split(" "), "a", "b")).out).toContain("rejects writes until kvorum promote");
    expect(read("hosts/a/kvorum-standby.service")).toContain(
      "EnvironmentFile=/etc/kvorum/standby.env\nExecStart=/usr/local/bin/kvorum restore s3://backups/a --follow --config /etc/kvorum/standby.json\n",
    );
    for (const name of ["standby.env", "standby.json"])
      expect(statSync(join(dir, "hosts/a", name)).mode & 0o777).toBe(0o600);
    const [standby, backup] = ["a/standby", "b/backup"].map((path) => JSON.parse(read(`hosts/${path}.json`)));
    expect(standby).toMatchObject({ with_configuration: true });
    valuesOf("restore", "hosts/a/standby.json");
    for (const host of ["a", "b"])
      expect(read(`hosts/${host}/tokens`)).toContain(
        `${backup.token} backup:admin\n${standby.token} standby:admin\n`,
      );
  });
});

describe("the options of the store", () => {
  const keys = keyFileOf(oldKey);

  it("reach the followers, and only their hosts get the keys", async () => {
    writeFileSync(join(parent, "keys"), keys);
    const flags =
      "--backup s3://backups/b --standby s3://backups/a --standby-host a --s3-sse-kms-key-id alias/k";
    const more = ["--s3-addressing", "virtual", "--encryption-key-file", join(parent, "keys")];
    expect((await init(...flags.split(" "), ...more, "a", "b", "c")).out).toContain("off the hosts too");
    const copies = Object.entries(contents()).filter(([, text]) => text === keys);
    expect(copies.map(([path]) => path).sort()).toEqual(["hosts/a/standby.key", "hosts/c/backup.key"]);
    for (const [path] of copies) expect(statSync(join(dir, path)).mode & 0o777).toBe(0o600);
    const optionsOf = (command: string, path: string) =>
      storeSettings.map((setting) => valuesOf(command, path).get(setting));
    expect(optionsOf("backup", "hosts/c/backup.json")).toEqual([
      "/etc/kvorum/backup.key",
      undefined,
      "alias/k",
      "virtual",
    ]);
    expect(optionsOf("restore", "hosts/a/standby.json")).toEqual([
      "/etc/kvorum/standby.key",
      undefined,
      undefined,
      "virtual",
    ]);
  });

  it.each<[string, string | Buffer]>([
    ["indented", `  ${oldKey.secret}\n\t${newKey.secret} # new`],
    ["after a byte order mark", `\ufeff${oldKey.secret}\r\n${newKey.secret}\r\n`],
    ["with CR line endings", keyFileOf(oldKey, newKey).replaceAll("\n", "\r")],
    ["in UTF-16", Buffer.from(`\ufeff${keyFileOf(oldKey, newKey)}`, "utf16le")],
    ["beside a retired one", `${keyFileOf(oldKey, newKey)}# AGE-SECRET-KEY-1RETIRED\n`],
  ])("have keys that install.sh finds as the command does, so that it replaces none: %s", async (_, text) => {
    const path = join(parent, "keys");
    writeFileSync(path, text);
    expect((await parseKeyFile(path, readFileSync(path))).recipient).toBe(newKey.recipient);
    const [definition] = /^keys_in\(\) \{(?:[^\n]*\}$|.*?^\}$)/ms.exec(installScript)!;
    const { stdout } = spawnSync("sh", ["-c", `${definition}\nkeys_in "$0" "$0"`, path], {
      encoding: "utf8",
    });
    expect(stdout).toBe(`${newKey.secret}\n${oldKey.secret}\n`);
  });

  it("are rejected with a mistyped key, which the message does not quote", async () => {
    writeFileSync(join(parent, "keys"), keys.replace(/.\n$/, "\n"));
    const { code, err } = await init(
      "--backup",
      "/mnt/a",
      "--encryption-key-file",
      join(parent, "keys"),
      "a",
    );
    expect([code, err]).toEqual([2, expect.stringContaining("mistyped")]);
    expect(err).not.toContain("AGE-SECRET");
  });
});

describe("a cluster for a rebuild", () => {
  it("is closed by its founders only", async () => {
    expect((await init("--start-closed", ...three)).out).toContain("kvorum rebuild");
    expect(valuesOf("node", "hosts/a.example/kvorum.json").get(startClosed)).toBe(true);
    await init("--add", "d.example");
    expect(JSON.parse(read("hosts/d.example/kvorum.json"))).not.toHaveProperty("start_closed");
  });

  it("keeps the authority and the clients' tokens of the lost one, but no revoked token and no host's", async () => {
    await init("--backup", "/mnt/a", "a");
    const lost = dir;
    const path = "hosts/a/tokens";
    writeFileSync(join(dir, path), `${read(path).replace(/^.* read:read\n/m, "")}app write users/`);
    const before = contents();
    dir = join(parent, "rebuilt");
    expect(await init("--credentials-from", lost, "a")).toMatchObject({ code: 0 });
    for (const name of ["ca.pem", "ca.key", "admin.token", "write.token", "metrics.token"])
      expect(read(name), name).toBe(before[name]);
    expect(read("read.token")).not.toBe(before["read.token"]);
    const kept = before[path]!.replace(/^.* backup:backup\n/m, "");
    expect(read(path)).toBe(`${kept}\n${read("read.token").trim()} read:read\n`);
    const { publicKey } = new X509Certificate(before["ca.pem"]!);
    expect(new X509Certificate(read("hosts/a/cert.pem")).verify(publicKey)).toBe(true);
  });

  it("omits the lost archiver's token however its line was edited, but keeps a client's of that name", async () => {
    await init("a");
    const lost = dir;
    const edited = ["t1 backup:read ", "  t2 backup:admin", "t3\tstandby:admin", "t4 backup:read # host a"];
    const kept = `${read("hosts/a/tokens")}# tenants\nt5 backup:read shop/\nt6 backup:write\n`;
    writeFileSync(join(dir, "hosts/a/tokens"), `${edited.join("\n")}\n${kept}`);
    dir = join(parent, "rebuilt");
    expect(await init("--credentials-from", lost, "a")).toMatchObject({ code: 0 });
    expect(read("hosts/a/tokens")).toBe(kept);
  });

  it("is not written without the lost one's folder", async () => {
    const outcome = await init("--credentials-from", parent, "a");
    expect(outcome).toMatchObject({ code: 1, err: expect.stringContaining("not a folder of kvorum init") });
    expect(readdirSync(parent)).toEqual([]);
  });
});

describe("--add", () => {
  const raising = (hosts: string): string =>
    [...hosts]
      .filter((host) => nodeOptions(valuesOf("node", `hosts/${host}/kvorum.json`)).raisesReplicas)
      .join("");

  it.each([
    [["a", "bc", "d"], "bc"],
    [["a", "b", "c", "d"], "c"],
    [["ab", "cd"], "cd"],
    [["abc", "d"], ""],
  ])("in the steps %j has the hosts %j raise the replicas", async (steps, hosts) => {
    for (const [at, step] of steps.entries()) await init(...(at === 0 ? [] : ["--add"]), ...step);
    expect(raising("abcd")).toBe(hosts);
  });

  it("keeps one replica that the operator has chosen for three hosts, also at a replacement", async () => {
    await init("a", "b", "c");
    writeFileSync(
      join(dir, "hosts/a/kvorum.json"),
      read("hosts/a/kvorum.json").replace("{", '{ "replicas": 1,'),
    );
    rmSync(join(dir, "hosts/b"), { recursive: true });
    await init("--add", "b");
    expect(raising("abc")).toBe("");
  });

  it("gives a host no setting for key history, which an earlier release would reject", async () => {
    await init(...three);
    await init("--add", "d.example");
    expect(JSON.parse(read("hosts/d.example/kvorum.json"))).not.toHaveProperty("history");
  });

  it("gives a host the next ID, the cluster's secrets and edited settings, and all NATS servers", async () => {
    await init("--shards", "8", ...three);
    const edited = { ...JSON.parse(read("hosts/a.example/kvorum.json")), log_level: "warn" };
    writeFileSync(join(dir, "hosts/a.example/kvorum.json"), `\ufeff${JSON.stringify(edited)}\r\n`);
    const before = contents();
    expect(await init("--add", "d.example")).toMatchObject({
      code: 0,
      out: expect.stringContaining("node 4"),
    });
    expect(Object.keys(before).filter((path) => before[path] !== read(path))).toEqual(
      Object.keys(before).filter((path) => /admin.json|kvorum.json|nats-server.conf/.test(path)),
    );
    expect(JSON.parse(read("admin.json")).url.slice(2)).toEqual([
      "https://[2001:db8::3]:7401",
      "https://d.example:7401",
    ]);
    expect(statSync(join(dir, "admin.json")).mode & 0o777).toBe(0o600);
    const options = nodeOptions(valuesOf("node", "hosts/d.example/kvorum.json"));
    expect(options).toMatchObject({ name: "n4", nodeId: 4 });
    expect(options.natsUrls).toHaveLength(4);
    expect(nodeOptions(valuesOf("node", "hosts/a.example/kvorum.json")).natsUrls).toEqual(options.natsUrls);
    expect(options.founding).toBeUndefined();
    expect(read("hosts/d.example/kvorum.json")).toContain('"log_level": "warn"');
    expect(read("hosts/d.example/tokens")).toBe(read("hosts/a.example/tokens"));
    const route = /nats-route:.*a\.example:6222/.exec(read("hosts/a.example/nats-server.conf"))![0];
    expect(read("hosts/d.example/nats-server.conf")).toContain(route);
    const certificate = new X509Certificate(read("hosts/d.example/cert.pem"));
    expect(certificate.verify(new X509Certificate(read("ca.pem")).publicKey)).toBe(true);
  });

  it("authorizes a replaced host under its new ID on the other servers, and keeps their edits", async () => {
    await init(...three);
    const path = "hosts/a.example/nats-server.conf";
    writeFileSync(join(dir, path), read(path).replace("256MB", "512MB"));
    rmSync(join(dir, "hosts/10.0.0.2"), { recursive: true });
    await init("--add", "10.0.0.2");
    expect(read(path)).toContain("512MB");
    expect(read(path).match(/(?<=user: ").*(?=")|(?<=\["kvorum.prod.\*.)\d+/g)).toEqual([
      "CN=10.0.0.2",
      "4",
      "a.example",
      "1",
      "CN=2001:db8::3",
      "3",
    ]);
    expect(JSON.parse(read("admin.json")).url).toHaveLength(3);
  });

  it.each([
    [["d.example", "A.example"], "a.example already has a folder"],
    [["--node-id", "3", "d.example"], "ID 3 is taken"],
    [["--cluster", "other", "d.example"], "belongs to the cluster prod"],
    [["--shards", "4", "d.example"], "only to a new cluster"],
    [["--partition", "hash", "d.example"], "only to a new cluster"],
    [["--start-closed", "d.example"], "only to a new cluster"],
    [["--credentials-from", "old", "d.example"], "only to a new cluster"],
    [["--history", "1h", "d.example"], "use kvorum keyspaces set"],
    [["--backup", "/mnt/a", "--backup-host", "a.example", "d.example"], "not among the hosts"],
  ])("writes nothing for the arguments %j", async (args, message) => {
    await init(...three);
    const before = contents();
    expect((await init("--add", ...args)).err).toContain(message);
    expect(contents()).toEqual(before);
  });

  it.each([
    ["tokens", /.+/g, "", "tokens: the file contains no tokens"],
    ["tokens", "read:read", "read:reed", "tokens: line 3: the second word must be"],
    ["kvorum.json", "{", '{ "memroy": "1GiB",', "kvorum.json, line 1: unknown key memroy"],
    ["kvorum.json", "{", '{ "memory": "1GB",', "kvorum.json, line 1: expected a size"],
  ])("does not copy a file %s in which %s became %j", async (name, from, to, message) => {
    await init("a");
    writeFileSync(join(dir, "hosts/a", name), read(`hosts/a/${name}`).replace(from, to));
    const before = contents();
    expect((await init("--add", "b")).err).toContain(`hosts/a/${message}`);
    expect(contents()).toEqual(before);
  });

  it("copies an empty token file that no node reads", async () => {
    await init("a");
    const path = "hosts/a/kvorum.json";
    writeFileSync(join(dir, path), read(path).replace(/"token_file".*/, '"tls_client_ca": "ca.pem",'));
    writeFileSync(join(dir, "hosts/a/tokens"), "");
    expect(await init("--add", "b")).toMatchObject({ code: 0 });
  });

  it("names a missing folder, and a key that does not fit the authority", async () => {
    expect((await init("--add", "d.example")).err).toContain("is not a folder of kvorum init");
    await init(...three);
    writeFileSync(join(dir, "ca.key"), read("hosts/a.example/key.pem"));
    expect((await init("--add", "d.example")).err).toContain("the key does not belong to the certificate");
  });
});

it("a failure after the first folder leaves none of them, and no temporary file", () => {
  mkdirSync(dir);
  const file = { text: "x", mode: 0o600 };
  expect(() => createFolders(parent, { "a/x": file, [`${basename(dir)}/x`]: file })).toThrow(
    "already exists",
  );
  expect(readdirSync(parent, { recursive: true })).toEqual([basename(dir)]);
});
