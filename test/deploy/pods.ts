/**
 * Turns the chart's manifests into containers, as the controllers, the kubelet and DNS would.
 * @module
 */
import { chmodSync, chownSync, existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import type { Scope } from "../support/launcher/scope.ts";
import type { ContainerSpec } from "./container.ts";

type Probe =
  | { readonly httpGet: { readonly path: string; readonly port: string; readonly scheme?: string } }
  | { readonly exec: { readonly command: string[] } };

export interface PodContainer {
  readonly image: string;
  readonly command?: string[];
  readonly args?: string[];
  readonly env: {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: {
      readonly fieldRef?: { readonly fieldPath: string };
      readonly secretKeyRef?: { readonly name: string; readonly key: string };
    };
  }[];
  readonly envFrom?: { readonly configMapRef?: { readonly name: string } }[];
  readonly ports: { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: { readonly name: string; readonly mountPath: string }[];
  readonly securityContext: { readonly readOnlyRootFilesystem: boolean };
  readonly startupProbe?: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle?: { readonly preStop: { readonly exec: { readonly command: string[] } } };
}

export interface PodSpec {
  readonly initContainers?: PodContainer[];
  readonly containers: [PodContainer];
  readonly securityContext: {
    readonly runAsUser: number;
    readonly runAsGroup: number;
    readonly fsGroup: number;
  };
  readonly volumes: {
    readonly name: string;
    readonly secret?: {
      readonly secretName: string;
      readonly defaultMode: number;
      readonly optional?: boolean;
      readonly items?: { readonly key: string }[];
    };
    readonly configMap?: { readonly name: string };
    readonly persistentVolumeClaim?: { readonly claimName: string };
  }[];
}

/** The fields that are read here, of several kinds. */
export interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly template: { readonly spec: PodSpec };
  };
}

export interface Pod {
  readonly spec: ContainerSpec;
  readonly dnsName: string;
  readonly container: PodContainer;
}

export function parseManifests(text: string): Manifest[] {
  return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
}

export function find(manifests: readonly Manifest[], kind: string, name: string): Manifest {
  const found = manifests.find((each) => each.kind === kind && each.metadata.name === name);
  if (found === undefined) throw new Error(`the chart has no ${kind} ${name}`);
  return found;
}

export function dataOf(
  manifests: readonly Manifest[],
  kind: "Secret" | "ConfigMap",
  name: string,
): Record<string, string> {
  const entries = Object.entries(find(manifests, kind, name).data ?? {});
  return Object.fromEntries(entries.map(([key, value]) => [key, kind === "Secret" ? atob(value) : value]));
}

/** The token file of the release `db`, without its tokens. */
export function grantsOf(manifests: readonly Manifest[]): string {
  const file = dataOf(manifests, "Secret", "db-kvorum-auth")["tokens"]!;
  return file.replaceAll(/^\S+ /gm, "").replaceAll("\n", " ").trim();
}

/** @throws Error if a pod would wait for another, or would have no DNS name before it is ready */
export function podsOf(scope: Scope, manifests: readonly Manifest[], namespace: string): Pod[] {
  return manifests
    .filter(({ kind }) => kind === "StatefulSet")
    .flatMap(({ metadata, spec }) => {
      const service = find(manifests, "Service", spec.serviceName);
      if (spec.podManagementPolicy !== "Parallel" || service.spec.publishNotReadyAddresses !== true)
        throw new Error(`the first start of ${metadata.name} would deadlock on readiness`);
      return Array.from({ length: spec.replicas }, (_, at) => {
        const name = `${metadata.name}-${at}`;
        return {
          spec: mainContainerOf(scope, manifests, name, spec.template.spec),
          dnsName: `${name}.${spec.serviceName}.${namespace}.svc.cluster.local`,
          container: spec.template.spec.containers[0],
        };
      });
    });
}

/** The pod of a Deployment. Its claim is an empty folder. */
export function deployedPod(scope: Scope, manifests: readonly Manifest[], name: string): Pod {
  const pod = find(manifests, "Deployment", name).spec.template.spec;
  return { spec: mainContainerOf(scope, manifests, name, pod), dnsName: name, container: pod.containers[0] };
}

function mainContainerOf(
  scope: Scope,
  manifests: readonly Manifest[],
  name: string,
  pod: PodSpec,
): ContainerSpec {
  const [container] = pod.containers;
  const folders = new Map(container.volumeMounts.map((mount) => [mount.name, scope.folder()]));
  fillVolumes(manifests, pod, folders);
  const fields = { "metadata.name": name, "spec.nodeName": `machine-of-${name}` };
  return containerOf(manifests, name, pod, container, fields, folders);
}

/**
 * Writes the files of Secrets and ConfigMaps that have changed, each atomically.
 * @param folders - by the name of the volume
 * @throws Error if a required one does not exist
 */
export function fillVolumes(
  manifests: readonly Manifest[],
  pod: PodSpec,
  folders: ReadonlyMap<string, string>,
): void {
  const { fsGroup } = pod.securityContext;
  for (const [volume, folder] of folders) {
    chownSync(folder, 0, fsGroup);
    chmodSync(folder, 0o770);
    const { secret, configMap } = pod.volumes.find((each) => each.name === volume) ?? {};
    if (secret?.optional === true && manifests.every(({ metadata }) => metadata.name !== secret.secretName))
      continue;
    const files = {
      ...(secret && dataOf(manifests, "Secret", secret.secretName)),
      ...(configMap && dataOf(manifests, "ConfigMap", configMap.name)),
    };
    for (const [file, text] of Object.entries(files)) {
      const [path, draft] = [join(folder, file), join(folder, "..draft")];
      if (secret?.items?.every(({ key }) => key !== file) === true) continue;
      if (existsSync(path) && readFileSync(path, "utf8") === text) continue;
      writeFileSync(draft, text, { mode: secret?.defaultMode ?? 0o644 });
      chownSync(draft, 0, fsGroup);
      renameSync(draft, path);
    }
  }
}

/** @param fields - the pod's fields, by their path in the downward API */
export function containerOf(
  manifests: readonly Manifest[],
  name: string,
  pod: PodSpec,
  container: PodContainer,
  fields: Readonly<Record<string, string>>,
  folders: ReadonlyMap<string, string>,
): ContainerSpec {
  const { runAsUser, runAsGroup } = pod.securityContext;
  const environment: Record<string, string> = {};
  for (const { configMapRef } of container.envFrom ?? [])
    Object.assign(environment, configMapRef && dataOf(manifests, "ConfigMap", configMapRef.name));
  const expand = (text: string): string =>
    text.replaceAll(/\$\((\w+)\)/g, (whole, key) => environment[key] ?? whole);
  for (const { name: variable, value, valueFrom: { fieldRef, secretKeyRef: secret } = {} } of container.env) {
    const referenced = secret
      ? dataOf(manifests, "Secret", secret.name)[secret.key]
      : fields[fieldRef?.fieldPath ?? ""];
    const text = value === undefined ? referenced : expand(value);
    if (text === undefined) throw new Error(`${variable} has no value`);
    environment[variable] = text;
  }
  const mounts = container.volumeMounts.map(({ name: volume, mountPath }) => [
    mountPath,
    folders.get(volume),
  ]);
  return {
    name,
    entrypoint: container.command,
    args: (container.args ?? []).map(expand),
    environment,
    mounts: Object.fromEntries(mounts),
    user: `${runAsUser}:${runAsGroup}`,
    isReadOnly: container.securityContext.readOnlyRootFilesystem,
  };
}

/** The kubelet's request goes to the pod's address, without a token and without checking the certificate. */
export function probeCommand({ ports }: PodContainer, probe: Probe, address: string): string[] {
  if ("exec" in probe) return probe.exec.command;
  const { httpGet } = probe;
  const port = ports.find(({ name }) => name === httpGet.port)?.containerPort;
  return ["curl", "-sSfk", `${(httpGet.scheme ?? "HTTP").toLowerCase()}://${address}:${port}${httpGet.path}`];
}
