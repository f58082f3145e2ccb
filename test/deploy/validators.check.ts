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
import { dataOf, find, parseManifests } from "./pods.ts";
import { requireTools, tool } from "./tools.ts";

const scope = testScope();
const chart = "deploy/helm/kvorum";
const image = ["--set", "image.repository=kvorum"];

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
  await helm("install", "db", `/${chart}`, ...image, "--set", "tls.enabled=true");
  const before = await secrets();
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
