/** Follows the deployment guide: from the tarball, over ssh, to hosts in network namespaces. @module */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { printFigure } from "../support/figures.ts";
import { inheritedEnvironment } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { Machine, Network, npmAccess } from "./machine.ts";
import { requireTools, tool } from "./tools.ts";

const scope = fileScope();
const names = ["operator", "a.example", "b.example", "c.example", "d.example"];
const machines = new Map<string, Machine>();
/** Starts a fresh machine with that name. */
let boot: (name: string) => Promise<void>;

function machine(name: string): Machine {
  const found = machines.get(name);
  if (found === undefined) throw new Error(`no machine ${name}`);
  return found;
}

/** The lines of the first shell example under a heading. */
function commandsOf(page: string, heading: string): string[] {
  const section = readFileSync(join(root, "docs/guides", page), "utf8").split(`\n## ${heading}\n`)[1] ?? "";
  return /^```sh\n(.*?)\n```$/ms.exec(section)?.[1]?.split("\n") ?? [];
}

const asOperator = (script: string): Promise<string> =>
  machine("operator").sh(script, {
    workdir: "/root",
    environment: { KVORUM_CONFIG: "/root/kvorum-prod/admin.json" },
  });

function untilHealthy(up: number): Promise<unknown> {
  return until(
    `${up} nodes are up, and one may fail`,
    async () => {
      const { nodes, shards, can_lose: canLose } = JSON.parse(await asOperator("kvorum status --json"));
      return nodes.up === up && shards.healthy === 16 && canLose.nodes === 1;
    },
    { everyMs: 1_000 },
  );
}

beforeAll(async () => {
  requireTools("ssh", "ssh-keygen", "sshd", "sudo", "nats-server", "systemd-analyze", "shellcheck");
  const shared = scope.folder();
  await tool(["npm", "pack", "--pack-destination", shared]);
  const [tarball = ""] = readdirSync(shared);
  // The hosts have no registry. This install puts the dependencies in the cache, of which each host gets a
  // copy.
  await tool(
    ["npm", "install", "--ignore-scripts", "--prefix", scope.folder(), join(shared, tarball)],
    inheritedEnvironment(),
  );
  const { registry, copies } = await npmAccess();
  await tool(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", join(shared, "key")]);
  const [key, publicKey] = [readFileSync(join(shared, "key")), readFileSync(join(shared, "key.pub"), "utf8")];
  const network = await Network.create(
    scope,
    names.map((name) => [name]),
  );
  boot = async (name) => {
    const each = await Machine.start(scope, { name, copies });
    machines.set(name, each);
    await network.connect(each);
    each.write("/root/.npmrc", `offline=true\nregistry=${registry}\n`);
    each.write("/root/.ssh/id_ed25519", key, 0o600);
    if (name === "operator") {
      each.write(`/root/${tarball}`, readFileSync(join(shared, tarball)));
      each.write("/root/.ssh/known_hosts", `*.example ${publicKey}`);
      return;
    }
    each.write("/usr/local/bin/systemctl", readFileSync(join(root, "test/deploy/systemctl.sh")), 0o755);
    each.write("/etc/ssh/keys", publicKey);
    each.write("/etc/ssh/sshd_config", "HostKey /root/.ssh/id_ed25519\nAuthorizedKeysFile /etc/ssh/keys\n");
    // As on Debian, the host's own name resolves to loopback.
    await each.sh(
      `sed -i '1i 127.0.1.1 ${name}' /etc/hosts; usermod -p '*' root; mkdir /run/sshd; /usr/sbin/sshd`,
    );
  };
  for (const name of names) await boot(name);
});

it("the guide's five commands give a cluster of three hosts with TLS", async () => {
  const commands = commandsOf("deployment.md", "Deploy on three hosts");
  expect(commands).toHaveLength(5);
  const out = await machine("operator").sh(commands.join("\n"), { workdir: "/root" });
  printFigure(out);
  expect(out).toMatch(/^shards +16 total/m);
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

it("the guide's commands add a host, through sudo, without a change to the others", async () => {
  await machine("d.example").sh(
    "useradd -m -p '*' ops; echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops",
  );
  await asOperator(["export SSH_USER=ops", ...commandsOf("deployment.md", "Add a host")].join("\n"));
  await untilHealthy(4);
  expect(await asOperator("kvorum get greeting --url https://d.example:7401")).toContain("hello");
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

it("deploy.sh --restart restarts every host", async () => {
  const pid = await machine("c.example").sh("cat /run/kvorum.pid");
  expect(await asOperator("kvorum-prod/deploy.sh --restart")).toContain("n3 can be stopped");
  expect(await machine("c.example").sh("cat /run/kvorum.pid")).not.toBe(pid);
  await untilHealthy(4);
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
  await until(
    "n2 is down",
    async () => JSON.parse(await asOperator("kvorum nodes show n2 --json")).state === "down",
  );
  await asOperator("kvorum config set down_after_ms=5m");
  await boot("b.example");
  await asOperator(commandsOf("deployment.md", "Replace a host").join("\n"));
  await untilHealthy(4);
  expect(await asOperator("kvorum get greeting --url https://b.example:7401")).toContain("again");
});
