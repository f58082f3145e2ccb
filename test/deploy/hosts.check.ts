/** Follows the deployment guide: from the tarball, over ssh, to hosts in network namespaces. @module */
import { chmodSync, readFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { keyFileOf, newKey, oldKey } from "#backup/testing";
import { printFigure } from "../support/figures.ts";
import { commandsOf } from "../support/guide-commands.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { Load } from "./load.ts";
import type { Machine } from "./machine.ts";
import { pack, Site } from "./site.ts";
import { newerNatsServer, requireTools, tool } from "./tools.ts";

const scope = fileScope();
const names = [..."abcdefgh"].map((letter) => `${letter}.example`);
let site: Site;

const machine = (name: string): Machine => site.machine(name);
const asOperator = (script: string): Promise<string> => site.asOperator(script);

function untilHealthy(up: number): Promise<unknown> {
  return until(
    `${up} nodes are up, and one may fail`,
    async () => {
      const { nodes, shards, can_lose: canLose } = JSON.parse(await asOperator("kvorum status --json"));
      return nodes.up === up && shards.healthy === 1 && canLose.nodes === 1;
    },
    { everyMs: 1_000 },
  );
}

beforeAll(async () => {
  requireTools("systemd-analyze", "shellcheck");
  const mounts = { "/mnt/shared": scope.folder() };
  chmodSync(mounts["/mnt/shared"], 0o755);
  site = await Site.start(scope, { hosts: names, tarball: await pack(scope), mounts });
});

it("the guide's five commands give a cluster of three hosts with TLS", async () => {
  const commands = commandsOf("deployment.md", "Deploy on three hosts");
  expect(commands).toHaveLength(5);
  const out = await machine("operator").sh(commands.join("\n"), { workdir: "/root" });
  printFigure(out);
  expect(out).toMatch(/^shards +1 total/m);
  await untilHealthy(3);
  await asOperator("kvorum put greeting hello");
  expect(await asOperator("kvorum get greeting --url https://c.example:7401")).toContain("hello");
  expect(await asOperator("kvorum nodes")).toContain("b.example:7401");
  await expect(asOperator("kvorum put a b --token $(cat kvorum-prod/read.token)")).rejects.toThrow(
    "forbidden",
  );
  await expect(asOperator("kvorum status --url http://a.example:7401 --timeout 1s")).rejects.toThrow();
});

it("the units and the scripts pass systemd-analyze and shellcheck", async () => {
  const verified = await machine("a.example").exec([
    "systemd-analyze",
    "verify",
    "kvorum.service",
    "kvorum-nats.service",
  ]);
  expect(verified).toEqual({ code: 0, out: "", err: "" });
  const scripts = ["deploy.sh", "hosts/a.example/install.sh"];
  await tool(["shellcheck", ...scripts.map((path) => machine("operator").path(`/root/kvorum-prod/${path}`))]);
});

it("each service can read only its own secret, and no other copy stays on the host", async () => {
  const readable = (user: string): Promise<string> =>
    machine("a.example").sh(
      `cd /etc/kvorum; setpriv --reuid ${user} --regid 65534 ${user === "nobody" ? "--clear-groups" : "--groups kvorum"} find tokens nats-server.conf key.pem -readable`,
    );
  expect(await readable("kvorum")).toBe("tokens\nkey.pem\n");
  expect(await readable("kvorum-nats")).toBe("nats-server.conf\nkey.pem\n");
  expect(await readable("nobody")).toBe("");
  expect(await machine("a.example").sh("find /tmp /etc/kvorum -name 'key.pem' -o -name ca.key")).toBe(
    "/etc/kvorum/key.pem\n",
  );
});

it("a mistake in an edited file is rejected with the reason, and changes no file on the host", async () => {
  const installed = (): Promise<string> => machine("a.example").sh("find /etc/kvorum -type f | xargs ls -i");
  const before = await installed();
  for (const [file, edit, reason] of [
    ["tokens", "s/read:read/read:raed/", "line 3: the second word must be"],
    ["kvorum.json", "s/advertise/advertize/", "advertize"],
    ["kvorum.json", String.raw`-z 's/./&\x00/g'`, "save it as UTF-8"],
    ["nats-server.conf", "s/max_pending/max_pendign/", "max_pendign"],
  ]) {
    const deploy = `cp -a kvorum-prod edited; sed -i ${edit} edited/hosts/a.example/${file}; edited/deploy.sh a.example`;
    await expect(asOperator(`rm -rf edited; ${deploy}`)).rejects.toThrow(
      new RegExp(`${reason}[^]*out of date: ${file}`),
    );
    expect(await installed()).toBe(before);
  }
});

it("deploy.sh --restart restarts every host with its edited configuration", async () => {
  const pid = await machine("c.example").sh("cat /run/kvorum.pid");
  await asOperator(`sed -i '1a "redis": "0.0.0.0:6379",' kvorum-prod/hosts/*/kvorum.json`);
  const out = await asOperator("kvorum-prod/deploy.sh --restart");
  for (const line of ["kvorum.json has changed", "n3 can be stopped"]) expect(out).toContain(line);
  expect(await machine("c.example").sh("cat /run/kvorum.pid")).not.toBe(pid);
  await untilHealthy(3);
});

describe("under load, without a failed request", () => {
  const hosts = ["a.example", "b.example", "c.example"];
  const onAll = (script: string): Promise<string[]> =>
    Promise.all(hosts.map((host) => machine(host).sh(script)));
  const follow = (heading: string): Promise<string> =>
    asOperator(commandsOf("certificates.md", heading).join("\n"));
  const untilMeshed = (): Promise<unknown> =>
    until(
      "each NATS server has a route to every other",
      async () =>
        (await onAll("ss -Htn state established '( sport = :6222 or dport = :6222 )'")).every((sockets) =>
          hosts.every((host) => sockets.includes(`${site.network.addressOf(host)}`)),
        ),
      { everyMs: 1_000 },
    );
  let load: Load;

  beforeAll(async () => {
    load = await Load.start(machine("operator"), "/root/kvorum-prod", hosts);
    return () => load.stop();
  });

  it("one command renews the certificates, and restarts nothing", async () => {
    const [pids, certificates] = [
      await onAll("cat /run/kvorum*.pid"),
      await onAll("cat /etc/kvorum/cert.pem"),
    ];
    expect(commandsOf("certificates.md", "Renew the certificates")).toHaveLength(1);
    await follow("Renew the certificates");
    for (const renewed of await onAll("cat /etc/kvorum/cert.pem"))
      expect(certificates).not.toContain(renewed);
    expect(await onAll("cat /run/kvorum*.pid")).toEqual(pids);
    expect(await asOperator("kvorum doctor")).toMatch(/^ok +certificates: .*in 82\d days/m);
    const scraper = "--cacert kvorum-prod/ca.pem --oauth2-bearer $(cat kvorum-prod/metrics.token)";
    expect(await asOperator(`curl -sSf ${scraper} https://a.example:7401/metrics`)).toContain(
      'file="nats_tls_ca"',
    );
    await expect(asOperator(`curl -sSf ${scraper} https://a.example:7401/v1/kv/greeting`)).rejects.toThrow(
      "403",
    );
    printFigure(`renewal: ${await load.check()}`);
  });

  it("three steps rotate the authority, and wait for a host that is out of reach", async () => {
    const [add = "", change = "", drop = ""] = commandsOf("certificates.md", "Rotate the authority");
    const pids = await onAll("cat /run/kvorum.pid");
    await asOperator(`cp kvorum-prod/ca.pem old-ca.pem; cp -a kvorum-prod old-folder; ${add}`);
    await load.trust();
    await machine("b.example").sh("kill $(cat /run/sshd.pid)");
    await expect(asOperator(change)).rejects.toThrow("b.example is out of date: cert.pem key.pem\n");
    await expect(asOperator(drop)).rejects.toThrow("the previous step has not reached b.example:");
    // Routes and clients connect again while the hosts have certificates of different authorities.
    await machine("c.example").sh("systemctl restart kvorum-nats");
    await untilMeshed();
    await site.startSshServer("b.example");
    await asOperator(`kvorum-prod/deploy.sh b.example; ${drop}`);
    await load.trust();
    expect(await onAll("grep -c BEGIN /etc/kvorum/ca.pem")).toEqual(["1\n", "1\n", "1\n"]);
    await expect(asOperator("kvorum status --tls-ca old-ca.pem")).rejects.toThrow("not trusted");
    await expect(asOperator("old-folder/deploy.sh a.example")).rejects.toThrow(
      "another certificate authority",
    );
    expect(await onAll("cat /run/kvorum.pid")).toEqual(pids);
    printFigure(`rotation: ${await load.check()}`);
  });

  // Each restarted server also connects to servers that have only reloaded the new authority.
  it("the guide's command upgrades NATS, one server at a time", async () => {
    const [before] = await onAll("nats-server --version");
    const program = readFileSync(await newerNatsServer(scope.folder()));
    for (const host of hosts) machine(host).write("/usr/local/sbin/nats-server", program, 0o755);
    const out = await asOperator(commandsOf("deployment.md", "Upgrade NATS").join("\n"));
    const [after = ""] = await onAll("nats-server --version");
    expect(after).not.toBe(before);
    expect(out.match(/(?<=^NATS )\S+/gm)).toEqual(hosts.map(() => /[\d.]+$/m.exec(after)?.[0]));
    for (const log of await onAll("cat /var/log/kvorum-nats.log"))
      expect(log).toContain("Entering lame duck mode");
    await untilMeshed();
    printFigure(`${before?.trim()} to ${after.trim()}: ${await load.check()}`);
  });
});

it("the guide's commands add a host, through sudo, whose node outlives its own NATS server", async () => {
  requireTools("sudo");
  for (const name of names.slice(0, 4))
    await machine(name).sh("useradd -m -p '*' ops; echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops");
  await asOperator(["export SSH_USER=ops", ...commandsOf("deployment.md", "Add a host")].join("\n"));
  await untilHealthy(4);
  expect(await asOperator("cat kvorum-prod/admin.json")).toContain("https://d.example:7401");
  await machine("d.example").sh("kill $(cat /run/kvorum-nats.pid)");
  expect(await asOperator("kvorum get greeting --timeout 1m --url https://d.example:7401")).toContain(
    "hello",
  );
  await machine("d.example").sh("systemctl restart kvorum-nats");
});

it("a repeated deploy.sh reloads the tokens, and another cluster's folder is rejected", async () => {
  const pid = await machine("a.example").sh("cat /run/kvorum.pid");
  await asOperator(
    "echo 'added read' >> kvorum-prod/hosts/a.example/tokens; kvorum-prod/deploy.sh a.example",
  );
  await until("the token works", () =>
    asOperator("kvorum get greeting --token added --url https://a.example:7401"),
  );
  expect(await machine("a.example").sh("cat /run/kvorum.pid")).toBe(pid);
  await expect(asOperator("kvorum init --dir other a.example; other/deploy.sh")).rejects.toThrow(
    "another certificate authority",
  );
});

it("a host rejoins after a restart of its services, and the cluster then survives the loss of another", async () => {
  await machine("a.example").sh("systemctl restart kvorum kvorum-nats");
  await until(
    "a.example serves again",
    () => asOperator("kvorum get greeting --url https://a.example:7401"),
    { everyMs: 1_000 },
  );
  await untilHealthy(4);
  await machine("b.example").stop();
  await asOperator("kvorum put greeting again --timeout 1m --url https://d.example:7401");
  expect(await asOperator("kvorum get greeting --timeout 1m --url https://a.example:7401")).toContain(
    "again",
  );
});

it("the guide's commands replace the lost host under its old name", async () => {
  await asOperator("kvorum config set down_after_ms=3s --timeout 1m");
  // A repair shows that the log records n2 as down, so it stays down under the longer setting (R32).
  await until("n2 is being repaired", async () =>
    (await asOperator("kvorum operations --json")).includes("n2 is down: rebuild"),
  );
  // The lost host is among the addresses, and takes its share of the timeout.
  await asOperator("kvorum config set down_after_ms=5m --timeout 1m");
  await site.boot("b.example");
  await asOperator(commandsOf("deployment.md", "Replace a host").join("\n"));
  await untilHealthy(4);
  expect(await asOperator("kvorum get greeting --url https://b.example:7401")).toContain("again");
});

describe("another cluster, with a backup", () => {
  const operate = (script: string): Promise<string> =>
    asOperator(`export KVORUM_CONFIG=/root/kvorum-saved/admin.json; ${script}`);
  const verifyUnit = async (host: string): Promise<void> =>
    expect(await machine(host).exec(["systemd-analyze", "verify", "kvorum-backup.service"])).toEqual({
      code: 0,
      out: "",
      err: "",
    });

  const untilArchived = (written: string): Promise<unknown> =>
    until(
      "the archive has the write",
      async () => {
        const { ranges } = JSON.parse(
          await machine("e.example").sh("kvorum backup verify /mnt/disk/archive --json"),
        );
        return ranges.at(-1).to >= JSON.parse(written).revision;
      },
      { everyMs: 1_000 },
    );

  beforeAll(async () => {
    await machine("operator").sh("command -v kvorum || npm install --global ./kvorum-*.tgz", {
      workdir: "/root",
    });
  });

  it("has key history, and an archive in a directory that restores a write", async () => {
    const host = machine("e.example");
    await machine("operator").sh(
      "kvorum init --cluster saved --shards 2 --backup /mnt/disk/archive e.example",
      { workdir: "/root" },
    );
    const deploy = "kvorum-saved/deploy.sh kvorum-*.tgz";
    await expect(operate(deploy)).rejects.toThrow("/mnt/disk does not exist");
    await host.sh("mkdir -p /mnt/disk");
    expect(await operate(deploy)).toContain("the backup runs on e.example");
    await verifyUnit("e.example");
    await untilArchived(await operate("kvorum put a archived --json"));
    expect(JSON.parse(await operate("kvorum history a --json"))).toMatchObject({ by: "admin" });
    const admin = `--url https://e.example:7401 --tls-ca /etc/kvorum/ca.pem --token ${(await operate("cat kvorum-saved/admin.token")).trim()}`;
    await host.sh(`kvorum restore /mnt/disk/archive --keyspace default --into copy ${admin}`);
    expect(await operate("kvorum get a --keyspace copy")).toContain("archived");
    await expect(host.sh("kvorum put a b --config /etc/kvorum/backup.json")).rejects.toThrow("forbidden");
    expect(await host.sh("cd /etc/kvorum; stat -c '%U %a' backup.json /mnt/disk/archive")).toBe(
      "kvorum-backup 600\nkvorum-backup 700\n",
    );
  });

  it("continues its archive through a rotation of the authority, without a restart", async () => {
    const host = machine("e.example");
    const pid = await host.sh("cat /run/kvorum-backup.pid");
    const steps = commandsOf("certificates.md", "Rotate the authority");
    await operate(["export KVORUM_CLUSTER=saved", ...steps].join("\n"));
    await untilArchived(await operate("kvorum put b rotated --json"));
    expect(await host.sh("cat /run/kvorum-backup.pid")).toBe(pid);
    expect(await host.sh("cat /var/log/kvorum-backup.log")).not.toContain("certificate");
  });

  it("gives an added host's follower its S3 credentials, and keeps those that were rotated there", async () => {
    const host = machine("f.example");
    await operate("kvorum init --cluster saved --add --backup s3://backups/saved f.example");
    await expect(operate("kvorum-saved/deploy.sh kvorum-*.tgz f.example")).rejects.toThrow(
      "has no value for AWS_REGION",
    );
    const path = "/root/kvorum-saved/hosts/f.example/backup.env";
    const credentials =
      "AWS_ACCESS_KEY_ID=first\nAWS_SECRET_ACCESS_KEY=secret\nAWS_REGION=\nAWS_ENDPOINT_URL=http://127.0.0.1:9000\n";
    for (const [text, reason] of [
      [credentials.replace("secret", "secret # of prod"), "line 2: systemd would read the comment"],
      [credentials.replace("first", '"first" # of prod'), "line 1: systemd would read the comment"],
      [credentials.replace("secret", '""'), "has no value for AWS_SECRET_ACCESS_KEY"],
      [credentials.replaceAll(/^(?=AWS_[AS])/gm, "export "), "has no value for AWS_ACCESS_KEY_ID"],
      [credentials.replace(/./gs, "$&\0"), "backup.env is not UTF-8"],
    ] as const) {
      machine("operator").write(path, text, 0o600);
      await expect(operate("kvorum-saved/deploy.sh kvorum-*.tgz f.example")).rejects.toThrow(reason);
    }
    // The store only records who calls it. test/s3 has a real one.
    const store = `require("http").createServer((request, response) => {
      console.log(request.url, request.headers.authorization);
      response.writeHead(503).end();
    }).listen(9000, "127.0.0.1")`;
    const requests = host.spawn(["node", "-e", store]);
    machine("operator").write(path, credentials, 0o600);
    await expect(operate("kvorum-saved/deploy.sh kvorum-*.tgz f.example")).rejects.toThrow(
      "the backup has not started",
    );
    await verifyUnit("f.example");
    await requests.untilLogged(/^\/backups.*Credential=first\//m);
    await host.sh("sed -i s/first/rotated/ /etc/kvorum/backup.env");
    await expect(operate("kvorum-saved/deploy.sh f.example")).rejects.toThrow("kept /etc/kvorum/backup.env");
    await requests.untilLogged(/Credential=rotated\//);
    expect(await host.sh("stat -c '%U %a' /etc/kvorum/backup.env")).toBe("root 600\n");
    const read = "kvorum get a --config /etc/kvorum/backup.json";
    expect(await until("the follower's token works", () => host.sh(read), { everyMs: 1_000 })).toContain(
      "archived",
    );
  });
});

describe("a cluster with an encrypted archive on shared storage", () => {
  const operate = (folder: string, script: string): Promise<string> =>
    asOperator(`export KVORUM_CONFIG=/root/${folder}/admin.json; ${script}`);
  const create = (folder: string, flags: string): Promise<string> =>
    operate(
      folder,
      `KVORUM_CONFIG= kvorum init --dir ${folder} --encryption-key-file age.key ${flags}; ${folder}/deploy.sh kvorum-*.tgz`,
    );
  const untilFailed = (host: string, unit: string): Promise<unknown> =>
    until(
      `${unit} has failed`,
      async () => (await machine(host).exec(["systemctl", "is-failed", unit])).code === 0,
      {
        everyMs: 500,
      },
    );

  beforeAll(async () => {
    await asOperator("command -v kvorum || npm install --global ./kvorum-*.tgz");
    machine("operator").write("/root/age.key", keyFileOf(oldKey), 0o600);
    // The earlier clusters would only take CPU time.
    for (const name of names.slice(0, 6)) await machine(name).stop();
  });

  it("rotates its key by deploy.sh, which never drops a key that only the host has", async () => {
    const host = machine("g.example");
    await create("lost", "--backup /mnt/shared/a g.example");
    expect(await host.sh("stat -c '%U %a' /etc/kvorum/backup.key")).toBe("kvorum-backup 600\n");
    const pid = await host.sh("cat /run/kvorum-backup.pid");
    await host.sh(`echo ${newKey.secret} >>/etc/kvorum/backup.key`);
    await expect(asOperator("lost/deploy.sh")).rejects.toThrow("has a key that the folder's lacks");
    await asOperator(
      `echo ${newKey.secret} >>age.key; cp age.key lost/hosts/g.example/backup.key; lost/deploy.sh`,
    );
    expect(await host.sh("cat /run/kvorum-backup.pid")).not.toBe(pid);
    await operate("lost", "kvorum tokens create app --grant read >app.token");
    await operate("lost", "kvorum put a archived");
    await expect(asOperator("kvorum backup verify /mnt/shared/a")).rejects.toThrow("encrypted");
  });

  it("has a standby that accepts the same clients, and whose unit ends at the promotion", async () => {
    const host = machine("h.example");
    const owner = (await host.sh("stat -c %u /mnt/shared/a")).trim();
    await host.sh(`useradd --system --user-group --uid ${owner} kvorum-standby`);
    const out = await create(
      "west",
      "--cluster west --credentials-from lost --standby /mnt/shared/a h.example",
    );
    expect(out).toMatch(/^(loading|following)/m);
    const verified = await host.exec(["systemd-analyze", "verify", "kvorum-standby.service"]);
    expect(verified).toEqual({ code: 0, out: "", err: "" });
    const asClient = (line: string) => operate("lost", `${line} --url https://h.example:7401`);
    await until("the standby has the write", () => asClient("kvorum get a"), { everyMs: 1_000 });
    await expect(asClient("kvorum put a b")).rejects.toThrow("standby");
    await machine("g.example").stop();
    await asClient("kvorum promote --yes");
    await until(
      "the follower has ended",
      async () => (await host.sh("cat /run/kvorum-standby.code")) === "0\n",
    );
    await asClient("kvorum put a promoted");
  });

  it("is rebuilt on a new host, which rejects the old clients until then", async () => {
    await site.boot("g.example");
    await create("rebuilt", "--start-closed --credentials-from lost --backup /mnt/shared/b g.example");
    await expect(operate("lost", "kvorum put a early --timeout 2s")).rejects.toThrow("closed");
    await operate("rebuilt", "kvorum rebuild /mnt/shared/a --encryption-key-file age.key");
    expect(await operate("lost", 'kvorum get a --token "$(cat app.token)"')).toContain("archived");
    await until(
      "the new archive restores",
      () => asOperator("kvorum backup verify /mnt/shared/b --encryption-key-file age.key"),
      {
        everyMs: 1_000,
      },
    );
  });

  it("has units that fail after a permanent error", async () => {
    const host = machine("g.example");
    for (const [unit, mistake] of Object.entries({
      "kvorum-backup":
        "sed -i s,shared/b,shared/a, /etc/systemd/system/kvorum-backup.service; chown -R kvorum-backup /mnt/shared/a",
      kvorum: `sed -i 's/"n1"/"n2"/' /etc/kvorum/kvorum.json`,
      "kvorum-nats": "sed -i s/max_pending/max_pendign/ /etc/kvorum/nats-server.conf",
    })) {
      await host.sh(`${mistake}; systemctl restart ${unit}`);
      await untilFailed("g.example", unit);
      expect(await host.sh(`cat /run/${unit}.code`), unit).toBe("78\n");
    }
  });

  it("has a backup that needs no static keys", async () => {
    const host = machine("h.example");
    // It stands for the endpoint of a role's credentials, and for a store that only records who calls it.
    const role = {
      AccessKeyId: "role",
      SecretAccessKey: "s",
      Token: "t",
      Expiration: "2100-01-01T00:00:00Z",
    };
    const server = `require("http").createServer((request, response) => {
      console.log(request.url, request.headers.authorization);
      response.writeHead(request.url === "/role" ? 200 : 503).end('${JSON.stringify(role)}');
    }).listen(9000, "127.0.0.1")`;
    const requests = host.spawn(["node", "-e", server]);
    await asOperator(`KVORUM_CONFIG= kvorum init --dir roles --credentials-from west --cluster west --backup s3://backups/west h.example
      sed -i 's,^AWS_ENDPOINT_URL=,&http://127.0.0.1:9000,' roles/hosts/h.example/backup.env
      echo AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:9000/role >>roles/hosts/h.example/backup.env
      roles/deploy.sh h.example`);
    await requests.untilLogged(/^\/backups.*Credential=role\//m);
  });
});
