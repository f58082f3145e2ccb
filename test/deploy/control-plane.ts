/**
 * A Kubernetes control plane on a Machine: etcd, the API server and, for a Kubelet, the controllers.
 * @module
 */
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, readFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { deployedRelease, releases } from "../releases/list.ts";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Machine, type Network } from "./machine.ts";
import type { Manifest, PodSpec } from "./pods.ts";
import { requireTools, tool } from "./tools.ts";

/** The releases whose charts and images the checks upgrade. The first chart has no controller. */
export const upgraded: Readonly<Record<"previous" | "old" | "first", string>> = {
  previous: releases.at(-1)!,
  old: deployedRelease,
  first: "8f93904",
};
const chartOf = (release: string): string => `/shared/${release}/deploy/helm/kvorum`;
/** The charts' folders on the control plane's machine. */
export const charts: Readonly<Record<"current" | keyof typeof upgraded, string>> = {
  current: "/shared/current",
  previous: chartOf(upgraded.previous),
  old: chartOf(upgraded.old),
  first: chartOf(upgraded.first),
};

const programs = ["etcd", "kube-apiserver", "kube-controller-manager", "helm"] as const;
const controllers =
  "statefulset,deployment,replicaset,job,endpointslice,disruption,garbagecollector,pvc-protection";
/** The machine's network is private, so the checks reach the server through a socket file. */
const relay = `net.createServer((a) => stream.pipeline(a, net.connect(6443, "127.0.0.1"), a, () => {})).listen("/shared/api")`;
const kubeconfig = {
  "current-context": "own",
  contexts: [{ name: "own", context: { cluster: "own", user: "own", namespace: "ns" } }],
  clusters: [
    {
      name: "own",
      cluster: {
        server: "https://127.0.0.1:6443",
        "tls-server-name": "kubernetes",
        "certificate-authority": "/certificates/apiserver.crt",
      },
    },
  ],
  users: [{ name: "own", user: { token: "secret" } }],
};

const groups: Readonly<Record<string, string>> = {
  statefulsets: "apis/apps/v1",
  deployments: "apis/apps/v1",
  jobs: "apis/batch/v1",
  roles: "apis/rbac.authorization.k8s.io/v1",
  rolebindings: "apis/rbac.authorization.k8s.io/v1",
};

/** Its namespace `ns` warns of pods that violate the restricted Pod Security Standard. */
export class ControlPlane {
  /** A folder that the machine has at /shared. */
  readonly shared: string;
  readonly #machine: Machine;

  private constructor(machine: Machine, shared: string) {
    this.#machine = machine;
    this.shared = shared;
  }

  /** @param network - its first name must be `control` */
  static async start(scope: Scope, network: Network): Promise<ControlPlane> {
    requireTools(...programs, "git");
    // A Job finds its libraries where the image has them.
    const copies: Record<string, string> = { "/opt/kvorum": root };
    for (const name of programs)
      copies[`/${name}`] = (await tool(["sh", "-c", `dirname "$(realpath "$(command -v ${name})")"`])).trim();
    const shared = scope.folder();
    mkdirSync(join(shared, "current"));
    await tool(["cp", "-rL", `${root}/deploy/helm/kvorum/.`, join(shared, "current")]);
    for (const release of Object.values(upgraded)) {
      const archive = join(shared, "release.tar");
      await tool(["git", "archive", "--output", archive, `--prefix=${release}/`, release, "deploy"]);
      await tool(["tar", "-xf", archive, "-C", shared]);
    }
    const machine = await Machine.start(scope, { name: "control", copies, mounts: { "/shared": shared } });
    await network.connect(machine);
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    machine.write("/key.pem", privateKey.export({ type: "sec1", format: "pem" }));
    machine.write("/tokens.csv", "secret,admin,1,system:masters\n");
    machine.write("/root/.kube/config", JSON.stringify(kubeconfig), 0o600);
    machine.spawn(["/etcd/etcd", "--data-dir", "/tmp/etcd", "--unsafe-no-fsync"]);
    machine.spawn(["node", "-e", relay]);
    const server = machine.spawn([
      ...["/kube-apiserver/kube-apiserver", "--etcd-servers=http://127.0.0.1:2379"],
      ...["--advertise-address=10.77.0.1", "--authorization-mode=RBAC", "--service-account-issuer=test"],
      ...["--token-auth-file=/tokens.csv", "--cert-dir=/certificates"],
      ...["--service-account-key-file=/key.pem", "--service-account-signing-key-file=/key.pem"],
    ]);
    const plane = new ControlPlane(machine, shared);
    const isReady = async (): Promise<unknown> => !server.running || (await plane.call("GET", "/readyz"));
    await until("the API server is ready", isReady, { everyMs: 500, limitMs: 180_000 });
    server.assertAlive();
    const metadata = { name: "ns", labels: { "pod-security.kubernetes.io/warn": "restricted" } };
    await plane.call("POST", "/api/v1/namespaces", { metadata });
    await plane.call("POST", "serviceaccounts", { metadata: { name: "default" } });
    return plane;
  }

  startControllers(): void {
    this.#machine.spawn([
      ...["/kube-controller-manager/kube-controller-manager", "--kubeconfig=/root/.kube/config"],
      ...[`--controllers=${controllers}`, "--leader-elect=false", "--secure-port=0"],
    ]);
  }

  get certificate(): string {
    return readFileSync(this.#machine.path("/certificates/apiserver.crt"), "utf8");
  }

  /**
   * @param path - absolute, or below the namespace, such as `pods/NAME`
   * @throws Error with the response if its status is 300 or more
   */
  call<T>(method: string, path: string, body?: unknown, type = "merge-patch+json"): Promise<T> {
    const group = groups[path.split(/[/?]/)[0]!] ?? "api/v1";
    const options = {
      method,
      socketPath: join(this.shared, "api"),
      ca: this.certificate,
      servername: "kubernetes",
      path: path.startsWith("/") ? path : `/${group}/namespaces/ns/${path}`,
      headers: {
        authorization: "Bearer secret",
        "content-type": `application/${method === "PATCH" ? type : "json"}`,
      },
    };
    return new Promise((resolve, reject) => {
      const sent = request(options, (response) => {
        const parse = (chunks: string[]): T => {
          const text = chunks.join("");
          if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${text}`);
          return text.startsWith("{") ? JSON.parse(text) : (text as T);
        };
        response.setEncoding("utf8").toArray().then(parse).then(resolve, reject);
      });
      sent.on("error", reject).end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  async list<T>(path: string): Promise<T[]> {
    return (await this.call<{ items: T[] }>("GET", path)).items;
  }

  /** The Secrets and ConfigMaps of the namespace, without Helm's records. */
  async files(): Promise<Manifest[]> {
    const secrets = await this.list<Manifest>("secrets?labelSelector=owner!%3Dhelm");
    const maps = await this.list<Manifest>("configmaps");
    return [
      ...secrets.map((each) => ({ ...each, kind: "Secret" })),
      ...maps.map((each) => ({ ...each, kind: "ConfigMap" })),
    ];
  }

  /** Applies an object as a GitOps tool does. */
  apply(manifest: Manifest & { readonly apiVersion?: string }): Promise<unknown> {
    const { apiVersion = "v1", kind, metadata } = manifest;
    const plural = `${kind.toLowerCase()}s`.replace(/ys$/, "ies");
    const namespace = kind.startsWith("Validating") ? "" : "/namespaces/ns";
    const path = `/${apiVersion === "v1" ? "api" : "apis"}/${apiVersion}${namespace}/${plural}/${metadata.name}`;
    return this.call("PATCH", `${path}?fieldManager=gitops&force=true`, manifest, "apply-patch+yaml");
  }

  /** Runs the script of the release's only Job on this machine, with the Job's variables and rights. */
  async runJob(): Promise<string> {
    const [job] = await this.list<{ spec: { template: { spec: PodSpec & { serviceAccountName: string } } } }>(
      "jobs",
    );
    const { containers, serviceAccountName } = job!.spec.template.spec;
    const path = `serviceaccounts/${serviceAccountName}/token`;
    const { status } = await this.call<{ status: { token: string } }>("POST", path, { spec: {} });
    this.#machine.write("/run/secrets/kubernetes.io/serviceaccount/token", status.token);
    this.#machine.write("/run/secrets/kubernetes.io/serviceaccount/ca.crt", this.certificate);
    const [{ command = [], env }] = containers;
    const environment = {
      ...Object.fromEntries(env.map(({ name, value = "" }) => [name, value])),
      KUBERNETES_SERVICE_HOST: "10.77.0.1",
      KUBERNETES_SERVICE_PORT: "6443",
    };
    const line = command.join(" ").replace("/etc/kvorum", `${charts.current}/files`);
    return await this.#machine.sh(line, { environment });
  }

  /** @returns its stdout @throws Error if Helm fails, or passes on a warning of the API server */
  async helm(...args: readonly string[]): Promise<string> {
    const { code, out, err } = await this.#machine.exec(["/helm/helm", ...args]);
    const warnings = err.replaceAll(/^.*found symbolic link.*\n/gm, "");
    if (code !== 0 || warnings !== "") throw new Error(`helm ${args.join(" ")}: ${warnings}`);
    return out;
  }
}
