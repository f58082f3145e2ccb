import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { parse } from "yaml";
import { previousClusterVersion } from "#proto";
import { root } from "../support/launcher/root.ts";

const read = (path: string): string => readFileSync(join(root, path), "utf8");

// A node ignores an unknown variable, so a misspelt one would go unnoticed.
it.each([
  "Dockerfile",
  "compose.yaml",
  "helm/kvorum/templates/nodes.yaml",
  "helm/kvorum/templates/backup.yaml",
  "helm/kvorum/templates/_follower.tpl",
])("each KVORUM_ variable in %s stands for a flag", (file) => {
  // A build argument does not reach a node.
  const text = read(`deploy/${file}`).replace(/^ARG .*$/gm, "");
  const flags = [...text.matchAll(/KVORUM_(\w+)/g)].map(([, name = ""]) =>
    name.toLowerCase().replaceAll("_", "-"),
  );
  expect(flags.length).toBeGreaterThan(0);
  const reference = read("docs/reference/cli.md");
  expect(flags.filter((flag) => !new RegExp(`^\\| \`--${flag}[ \`]`, "m").test(reference))).toEqual([]);
});

it("R141: the chart knows the cluster version from which it can upgrade pod by pod", () => {
  const definition = `define "kvorum.previousVersion" -}}\n${previousClusterVersion}\n`;
  expect(read("deploy/helm/kvorum/templates/_helpers.tpl")).toContain(definition);
});

it("the Compose file and the chart leave a new cluster's layout and history to the nodes", () => {
  const unset = expect.stringMatching(/:-}$/);
  expect(parse(read("deploy/compose.yaml"))["x-environment"]).toMatchObject({
    KVORUM_PARTITION: unset,
    KVORUM_SHARDS: unset,
    KVORUM_HISTORY: unset,
  });
  const { partition, shards, history } = parse(read("deploy/helm/kvorum/values.yaml"));
  expect([partition, shards, history]).toEqual([undefined, undefined, undefined]);
});

it("the chart and the deployment guide name the package's version", () => {
  const { version } = JSON.parse(read("package.json"));
  expect(parse(read("deploy/helm/kvorum/Chart.yaml")).appVersion).toBe(version);
  const tarballs = read("docs/guides/deployment.md").match(/kvorum-[\d.]+tgz/g);
  expect(new Set(tarballs)).toEqual(new Set([`kvorum-${version}.tgz`]));
});

it("the image limits glibc's arenas, as the memory budget assumes", () => {
  const lastStage = read("deploy/Dockerfile").split("\nFROM ").at(-1);
  expect(lastStage).toContain("\nENV MALLOC_ARENA_MAX=2\n");
});

it("the image has a pinned nats-server from its makers, of which doctor does not warn", () => {
  const dockerfile = read("deploy/Dockerfile");
  const [, minor] = /^ARG NATS_VERSION=2\.(\d+)\.\d+$/m.exec(dockerfile) ?? [];
  expect(Number(minor)).toBeGreaterThan(10);
  expect(dockerfile).toMatch(/^FROM nats:\$\{NATS_VERSION\}-scratch AS nats$/m);
  expect(dockerfile).not.toContain("apt-get");
});
