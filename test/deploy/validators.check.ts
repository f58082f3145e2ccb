/** Validates the chart and the monitoring files with Helm, a Kubernetes API server and promtool. @module */
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { root } from "../support/launcher/root.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { Machine, Network } from "./machine.ts";
import { alerts, panelQueries } from "./monitoring.ts";
import { dataOf, find, type Manifest, parseManifests } from "./pods.ts";
import { requireTools, tool } from "./tools.ts";

const scope = testScope();
const chart = "deploy/helm/kvorum";
const image = ["--set", "image.repository=kvorum"];

const toS3 = "backup.destination=s3://backups/db,backup.existingSecret=s3";
const toClaim = "backup.destination=/backup/archive,backup.existingClaim=archive";

async function render(values: string, ...flags: readonly string[]): Promise<Manifest[]> {
  requireTools("helm");
  return parseManifests(
    await tool(["helm", "template", "db", chart, "-n", "ns", ...image, "--set", values, ...flags]),
  );
}

function variablesOf({ spec }: Manifest): Record<string, unknown> {
  const { env } = spec.template.spec.containers[0];
  return Object.fromEntries(env.map(({ name, value, valueFrom }) => [name, value ?? valueFrom]));
}

/** The token file without its tokens. */
function grantsOf(manifests: readonly Manifest[]): string {
  return dataOf(manifests, "Secret", "db-kvorum-auth")
    ["tokens"]!.replaceAll(/^\S+ /gm, "")
    .replaceAll("\n", " ")
    .trim();
}
const named = "admin:admin write:write read:read";
const unnamed = "admin write read";

async function checkRules(rules: unknown): Promise<string> {
  requireTools("promtool");
  const file = join(scope.folder(), "rules.json");
  writeFileSync(file, JSON.stringify(rules));
  return await tool(["promtool", "check", "rules", file]);
}

it("the alerts pass their promtool cases", async () => {
  requireTools("promtool");
  expect(await tool(["promtool", "test", "rules", "deploy/monitoring/alerts.test.yml"])).toContain("SUCCESS");
});

it("each query of the Grafana dashboard is valid PromQL", async () => {
  const rules = panelQueries().map((query, at) => ({
    record: `q${at}`,
    expr: query.replaceAll("$__rate_interval", "1m"),
  }));
  expect(await checkRules({ groups: [{ name: "panels", rules }] })).toContain(`${rules.length} rules found`);
});

it("the chart passes helm lint, rejects bad values, and limits the alerts to its own pods", async () => {
  requireTools("helm");
  const all = [...image, "--set", "tls.enabled=true,serviceMonitor.enabled=true,prometheusRule.enabled=true"];
  await tool(["helm", "lint", "--strict", chart, ...all]);
  const template = ["helm", "template", "db", chart, "-n", "ns"];
  await expect(tool(template)).rejects.toThrow("set image.repository");
  for (const bad of ["replicaCount=0", "drainFor=1m;id", "replicas=3"])
    await expect(tool([...template, ...image, "--set", bad]), bad).rejects.toThrow("schema");
  const { spec } = find(parseManifests(await tool([...template, ...all])), "PrometheusRule", "db-kvorum");
  expect(await checkRules(spec)).toContain(`${alerts().length} rules found`);
  expect(JSON.stringify(spec)).toContain('job=\\"db-kvorum-nodes\\", namespace=\\"ns\\"');
  expect(JSON.stringify(spec)).not.toContain(".*kvorum.*");
});

it.each([
  ["shards=16", "24h"],
  ["history=365d", "365d"],
  ...["off", "false", "0", "null"].map((value) => [`history=${value}`, undefined]),
])("with %s, the nodes found a cluster with the history %s", async (values = "", history) => {
  expect(variablesOf(find(await render(values), "StatefulSet", "db-kvorum"))["KVORUM_HISTORY"]).toBe(history);
});

it("an upgrade that generates tokens gives them no names, which an older image could not parse", async () => {
  expect(grantsOf(await render("shards=16"))).toBe(named);
  expect(grantsOf(await render("shards=16", "--is-upgrade"))).toBe(unnamed);
  expect(grantsOf(await render("auth.namedTokens=false"))).toBe(unnamed);
});

it("the backup has a read token, its credentials and no private key, and is scraped and alerted on", async () => {
  const manifests = await render(
    `${toS3},tls.enabled=true,serviceMonitor.enabled=true,prometheusRule.enabled=true`,
  );
  const backup = find(manifests, "Deployment", "db-kvorum-backup");
  expect(backup.spec).toMatchObject({ replicas: 1, strategy: { type: "Recreate" } });
  const { containers, volumes } = backup.spec.template.spec;
  expect(containers[0]).toMatchObject({
    args: ["backup", "s3://backups/db", "--follow"],
    envFrom: [{ secretRef: { name: "s3" } }],
  });
  expect(variablesOf(backup)).toMatchObject({
    KVORUM_URL: "https://db-kvorum.ns.svc.cluster.local:7401",
    KVORUM_TOKEN: { secretKeyRef: { key: "read-token" } },
    KVORUM_KEEP: "14d",
  });
  expect(volumes.flatMap(({ secret }) => secret ?? [])).toMatchObject([{ items: [{ key: "ca.crt" }] }]);
  const { spec: monitor } = find(manifests, "ServiceMonitor", "db-kvorum-backup");
  expect(monitor).toMatchObject({ selector: { matchLabels: { "app.kubernetes.io/component": "backup" } } });
  const { spec: rules } = find(manifests, "PrometheusRule", "db-kvorum");
  expect(await checkRules(rules)).toContain(`${alerts().length} rules found`);
  expect(JSON.stringify(rules)).toContain('kvorum_backup_lag_seconds{job=~\\"db-kvorum-(nodes|backup)\\"');
  const unpruned = find(await render(`${toClaim},backup.keep=forever`), "Deployment", "db-kvorum-backup");
  expect(variablesOf(unpruned)).not.toHaveProperty("KVORUM_KEEP");
  const without = await render("backup=null,prometheusRule.enabled=true");
  expect(without.filter(({ metadata }) => metadata.name.endsWith("backup"))).toEqual([]);
});

it.each([
  ...["366d", "24", "1.5h", "true"].map((value) => [`history=${value}`, "from 1s to 365d"]),
  ["backup.existingSecret=s3", "need backup.destination"],
  ["backup.destination=s3://backups", "needs backup.existingSecret"],
  ["backup.destination=s3://key:secret@backups", "no login"],
  ["backup.destination=/backup/archive", "needs backup.existingClaim"],
  ["backup.destination=/tmp/archive,backup.existingClaim=a", "mounted at /backup"],
  ["backup.destination=/backup/../tmp,backup.existingClaim=a", "mounted at /backup"],
  [`${toS3},backup.existingClaim=a`, "only to a directory"],
  [`${toClaim},backup.existingSecret=a`, "only to S3"],
  [`${toS3},backup.keep=`, "or forever"],
  ["backup.dest=s3://backups", "schema"],
])("the chart rejects %s", async (values = "", reason) => {
  await expect(render(values)).rejects.toThrow(reason);
});

it("an API server accepts the chart under the restricted Pod Security Standard, and an upgrade keeps the secrets", async () => {
  const programs = ["etcd", "kube-apiserver", "helm"] as const;
  requireTools(...programs, "curl");
  const copies: Record<string, string> = { "/deploy": join(root, "deploy") };
  const paths = await Promise.all(
    programs.map((name) => tool(["sh", "-c", `dirname "$(realpath "$(command -v ${name})")"`])),
  );
  for (const [at, path] of paths.entries()) copies[`/tools${at}`] = path.trim();
  const machine = await Machine.start(scope, { name: "control", copies });
  await (await Network.create(scope, [["control"]])).connect(machine);
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  machine.write("/key.pem", privateKey.export({ type: "sec1", format: "pem" }));
  machine.write("/tokens.csv", "secret,admin,1,system:masters\n");
  machine.spawn(["/tools0/etcd", "--data-dir", "/etcd"]);
  const server = machine.spawn([
    ...["/tools1/kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--advertise-address=10.77.0.1"],
    ...["--token-auth-file=/tokens.csv", "--cert-dir=/certificates", "--service-account-issuer=test"],
    ...["--service-account-key-file=/key.pem", "--service-account-signing-key-file=/key.pem"],
  ]);
  const api = (path: string, flags = ""): Promise<string> =>
    machine.sh(`curl -sSfk -H 'Authorization: Bearer secret' ${flags} https://127.0.0.1:6443${path}`);
  await until("the API server is ready", async () => !server.running || (await api("/readyz")), {
    everyMs: 500,
  });
  server.assertAlive();
  const namespace = { metadata: { name: "ns", labels: { "pod-security.kubernetes.io/warn": "restricted" } } };
  await api("/api/v1/namespaces", `--json '${JSON.stringify(namespace)}'`);
  const helm = async (...args: readonly string[]): Promise<string> => {
    const login = [
      "--kube-apiserver=https://127.0.0.1:6443",
      "--kube-token=secret",
      "--kube-insecure-skip-tls-verify",
    ];
    const { code, out, err } = await machine.exec(["/tools2/helm", ...login, "-n", "ns", ...args]);
    expect([code, err.replaceAll(/^.*found symbolic link.*\n/gm, "")]).toEqual([0, ""]);
    return out;
  };
  const secrets = async (): Promise<unknown> => {
    const manifests = parseManifests(await helm("get", "manifest", "db"));
    return ["auth", "tls"].map((name) => dataOf(manifests, "Secret", `db-kvorum-${name}`));
  };
  await helm("install", "db", `/${chart}`, ...image, "--set", `tls.enabled=true,${toS3}`);
  const before = await secrets();
  // The cluster of an earlier chart has tokens without names, and keeps them until it asks for names.
  const grantsAfter = async (values: string): Promise<string> => {
    await helm("upgrade", "db", `/${chart}`, ...image, "--set", `tls.enabled=true,${values}`);
    return grantsOf(parseManifests(await helm("get", "manifest", "db")));
  };
  expect(await grantsAfter(toClaim)).toBe(named);
  expect(await grantsAfter("auth.namedTokens=false")).toBe(unnamed);
  expect(await grantsAfter("shards=16")).toBe(unnamed);
  expect(await grantsAfter("auth.namedTokens=true")).toBe(named);
  await helm(
    "upgrade",
    "db",
    `/${chart}`,
    "--reuse-values",
    "--set",
    "replicaCount=5,antiAffinity=preferred",
  );
  expect(await secrets()).toEqual(before);
  await expect(
    helm("upgrade", "db", `/${chart}`, "--reuse-values", "--set", "hosts={10.0.0.9}"),
  ).rejects.toThrow();
  await api("/api/v1/namespaces/ns/secrets/db-kvorum-tls", "-X DELETE");
  await helm("upgrade", "db", `/${chart}`, "--reuse-values", "--set", "hosts={10.0.0.9}");
  const renewed = dataOf(parseManifests(await helm("get", "manifest", "db")), "Secret", "db-kvorum-tls");
  expect(new X509Certificate(renewed["tls.crt"]!).checkIP("10.0.0.9")).toBe("10.0.0.9");
  const own =
    "replicaCount=1,nats.replicaCount=1,auth.existingSecret=a,tls.enabled=true,tls.existingSecret=t";
  await helm("install", "small", `/${chart}`, ...image, "--set", own);
  expect(await helm("get", "manifest", "small")).not.toContain("kind: Secret");
});
