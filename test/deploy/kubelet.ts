/**
 * A stand-in for the scheduler, the kubelet, DNS and the provisioner of volumes. It runs the pods that the
 * real controllers create as Containers, and reports their states to the API server.
 * @module
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { Container, type Image, imageOfMountedBuild } from "./container.ts";
import { ControlPlane } from "./control-plane.ts";
import { Network } from "./machine.ts";
import { containerOf, fillVolumes, type PodContainer, type PodSpec, probeCommand } from "./pods.ts";

export interface LivePod {
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly deletionTimestamp?: string;
    readonly labels: Readonly<Record<string, string>>;
  };
  readonly spec: PodSpec & { readonly serviceAccountName: string; readonly restartPolicy: string };
}

interface Running {
  pod: LivePod;
  readonly folders: Map<string, string>;
  container?: Container;
  isReady: boolean;
  isGone: boolean;
}

export interface KubeletOptions {
  /** The zone of each ordinal's machine. Their number limits `replicaCount`. */
  readonly zones: string;
  /** The folder of the build that an image tag stands for. Default: this checkout. */
  readonly builds?: Readonly<Record<string, string>>;
  readonly family?: 4 | 6;
}

const tickMs = 1_000;

/** Runs the pods of the release `db`. */
export class Kubelet {
  readonly plane: ControlPlane;
  /** Each pod of the StatefulSets that was deleted, with those that were not ready at that time. */
  readonly stops: { readonly name: string; readonly unready: string[] }[] = [];
  readonly #scope: Scope;
  readonly #network: Network;
  readonly #image: Image;
  readonly #options: KubeletOptions;
  /** By uid, including pods that are gone. */
  readonly #pods = new Map<string, Running>();
  readonly #volumes = new Map<string, string>();
  readonly #errors: unknown[] = [];
  #isStopped = false;

  private constructor(
    scope: Scope,
    network: Network,
    plane: ControlPlane,
    image: Image,
    options: KubeletOptions,
  ) {
    this.#scope = scope;
    this.#network = network;
    this.plane = plane;
    this.#image = image;
    this.#options = options;
  }

  static async start(scope: Scope, options: KubeletOptions): Promise<Kubelet> {
    const namesOf = (set: string, service: string): string[][] =>
      [...options.zones].map((_, at) => [`${set}-${at}`, `${set}-${at}.${service}.ns.svc.cluster.local`]);
    const names = [
      ...namesOf("db-kvorum", "db-kvorum-nodes"),
      ...namesOf("db-kvorum-nats", "db-kvorum-nats"),
    ];
    const network = await Network.create(
      scope,
      [["control"], ["controller"], ["prepare"], ["backdate"], ...names],
      options.family,
    );
    const plane = await ControlPlane.start(scope, network);
    for (const [at, zone] of [...options.zones].entries()) {
      const metadata = { name: `machine-${at}`, labels: { "topology.kubernetes.io/zone": zone } };
      await plane.call("POST", "/api/v1/nodes", { metadata });
    }
    plane.startControllers();
    const kubelet = new Kubelet(scope, network, plane, await imageOfMountedBuild(scope), options);
    void kubelet.#watch().catch((error) => kubelet.#fail(error));
    return kubelet;
  }

  /** Call this before the scope ends. @throws what went wrong in the background */
  stop(): void {
    this.#isStopped = true;
    if (this.#errors.length > 0) throw new AggregateError(this.#errors, this.#errors.join("; "));
  }

  /** The container of the latest pod whose name starts with this, which may have exited. */
  container(name: string): Container {
    const found = [...this.#pods.values()].findLast(({ pod }) => pod.metadata.name.startsWith(name));
    if (found?.container === undefined) throw new Error(`${name} does not run: ${this.#errors.join("; ")}`);
    return found.container;
  }

  #fail(error: unknown): void {
    if (!this.#isStopped) this.#errors.push(error);
  }

  async #watch(): Promise<void> {
    for (; !this.#isStopped; await sleep(tickMs)) {
      const [pods, files] = [await this.plane.list<LivePod>("pods"), await this.plane.files()];
      for (const running of this.#pods.values())
        running.isGone = pods.every(({ metadata }) => metadata.uid !== running.pod.metadata.uid);
      for (const pod of pods) {
        const known = this.#pods.get(pod.metadata.uid);
        if (known === undefined) {
          const running = { pod, folders: new Map(), isReady: false, isGone: false };
          this.#pods.set(pod.metadata.uid, running);
          void this.#run(running).catch((error) => this.#fail(error));
          continue;
        }
        if (isStateful(pod) && pod.metadata.deletionTimestamp && !known.pod.metadata.deletionTimestamp) {
          const unready = pods
            .filter((other) => other !== pod && isStateful(other))
            .filter(({ metadata }) => metadata.deletionTimestamp || !this.#pods.get(metadata.uid)?.isReady);
          this.stops.push({ name: pod.metadata.name, unready: unready.map(({ metadata }) => metadata.name) });
        }
        known.pod = pod;
        // A kubelet keeps the files of an object that has been deleted.
        try {
          fillVolumes(files, pod.spec, known.folders);
        } catch {}
      }
    }
  }

  async #run(running: Running): Promise<void> {
    const { pod } = running;
    const { name } = pod.metadata;
    const [main] = pod.spec.containers;
    const host = isStateful(pod) ? name : pod.metadata.labels["app.kubernetes.io/component"]!;
    const machine = `machine-${isStateful(pod) ? name.split("-").at(-1) : 0}`;
    const podIP = this.#network.addressOf(host);
    const isWanted = (): boolean =>
      !this.#isStopped && !running.isGone && !running.pod.metadata.deletionTimestamp;
    const report = (phase: string, state: object): Promise<unknown> => {
      const { isReady: ready } = running;
      const condition = { type: "Ready", status: ready ? "True" : "False", lastTransitionTime: new Date() };
      const containerStatuses = [
        { name: "main", ready, state, image: main.image, imageID: "", restartCount: 0 },
      ];
      const status = { phase, podIP, podIPs: [{ ip: podIP }], conditions: [condition], containerStatuses };
      return this.plane.call("PATCH", `pods/${name}/status`, { status }).catch(unlessNotFound);
    };
    await this.plane.call("POST", `pods/${name}/binding`, { metadata: { name }, target: { name: machine } });
    await report("Pending", { waiting: {} });
    await this.#mount(running);
    for (const init of pod.spec.initContainers ?? []) {
      const container = await this.#start(running, init, host, machine);
      const { code } = await container.process.exited;
      if (code !== 0) throw new Error(`the init container of ${name} failed: ${container.process.logTail}`);
      await container.stop();
    }
    const container = await this.#start(running, main, host, machine);
    running.container = container;
    await report("Running", { running: {} });
    const probe = main.readinessProbe && probeCommand(main, main.readinessProbe, podIP);
    for (let tick = 0; isWanted() && container.process.running; tick++, await sleep(tickMs)) {
      if (probe === undefined || (running.isReady && tick % 3 !== 0)) continue;
      const result = container.process.running ? await container.exec(probe) : undefined;
      const isReady = result?.code === 0;
      if (isReady === running.isReady) continue;
      running.isReady = isReady;
      await report("Running", { running: {} });
    }
    if (this.#isStopped) return;
    if (pod.spec.restartPolicy !== "Never") container.process.assertAlive();
    running.isReady = false;
    if (main.lifecycle !== undefined) await container.exec(main.lifecycle.preStop.exec.command);
    const exitCode = await container.stop();
    await report(exitCode === 0 ? "Succeeded" : "Failed", { terminated: { exitCode } });
    while (isWanted()) await sleep(tickMs);
    await this.#remove(pod);
  }

  /** The StatefulSet's controller may have replaced a pod that has ended. */
  async #remove({ metadata: { name, uid } }: LivePod): Promise<void> {
    const pods = await this.plane.list<LivePod>("pods");
    if (pods.some(({ metadata }) => metadata.uid === uid))
      await this.plane.call("DELETE", `pods/${name}?gracePeriodSeconds=0`).catch(unlessNotFound);
  }

  async #mount({ pod, folders }: Running): Promise<void> {
    for (const { name, persistentVolumeClaim: claim } of pod.spec.volumes) {
      let folder = this.#scope.folder();
      if (claim !== undefined) {
        const path = `persistentvolumeclaims/${claim.claimName}/status`;
        const { metadata } = await this.plane.call<LivePod>("PATCH", path, { status: { phase: "Bound" } });
        folder = this.#volumes.get(metadata.uid) ?? folder;
        this.#volumes.set(metadata.uid, folder);
      } else if (name === "account") {
        const path = `serviceaccounts/${pod.spec.serviceAccountName}/token`;
        const { status } = await this.plane.call<{ status: { token: string } }>("POST", path, { spec: {} });
        writeFileSync(join(folder, "token"), status.token);
        writeFileSync(join(folder, "ca.crt"), this.plane.certificate);
      }
      folders.set(name, folder);
    }
  }

  async #start(
    { pod, folders }: Running,
    container: PodContainer,
    host: string,
    machine: string,
  ): Promise<Container> {
    const files = await this.plane.files();
    fillVolumes(files, pod.spec, folders);
    const { name, uid } = pod.metadata;
    const fields = { "metadata.name": name, "metadata.uid": uid, "spec.nodeName": machine };
    const spec = containerOf(files, host, pod.spec, container, fields, folders);
    // /var/run is an absolute link, which would lead out of the machine while it is assembled.
    const mounts = Object.entries(spec.mounts).map(([path, folder]) => [
      path.replace(/^\/var\/run/, "/run"),
      folder,
    ]);
    const build = this.#options.builds?.[container.image.split(":")[1]!] ?? root;
    return await Container.start(this.#scope, this.#network, this.#image, {
      ...spec,
      environment: {
        ...spec.environment,
        KUBERNETES_SERVICE_HOST: "10.77.0.1",
        KUBERNETES_SERVICE_PORT: "6443",
      },
      mounts: { ...Object.fromEntries(mounts), "/opt/kvorum": build },
    });
  }
}

function isStateful({ metadata }: LivePod): boolean {
  return "statefulset.kubernetes.io/pod-name" in metadata.labels;
}

function unlessNotFound(error: unknown): void {
  if (!String(error).includes("NotFound")) throw error;
}
