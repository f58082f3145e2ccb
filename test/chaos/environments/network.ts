import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Random } from "#runtime";
import { findNatsServer } from "#transport";
import { ManagedProcess } from "../../support/launcher/processes.ts";
import { type Fault, membersOf, one, pause, pick, type Target } from "../faults.ts";
import { Cuts } from "./cuts.ts";
import type { CreateEnvironment } from "./environment.ts";
import { Namespaces } from "./namespaces.ts";

const clientPort = 4222;
const meshPort = 6222;

/** The settings of `kvorum nats-config`, which detect a partition within seconds. */
const mesh = (routes: readonly string[]): string => `
ping_interval: "1s"
ping_max: 2
write_deadline: "1s"
cluster {
  name: chaos
  listen: "0.0.0.0:${meshPort}"
  no_advertise: true
  connect_retries: 1000000
  routes: [${routes.map((host) => `"nats://${host}:${meshPort}"`).join(", ")}]
}
`;

const numberOf = (name: string): number => Number(name.slice(1));

/** Network partitions. Each node runs in its own namespace with its own nats-server. */
export const network: CreateEnvironment = async ({ folder, names, defer }) => {
  const machines = names.map(numberOf);
  const namespaces = await Namespaces.make(names.length);
  defer(() => namespaces.remove());
  for (const i of machines) {
    const others = machines.filter((j) => j !== i).map((j) => namespaces.addressFrom(i, j));
    const directory = join(folder, `nats${i}`);
    mkdirSync(directory);
    const path = join(directory, "nats-server.conf");
    writeFileSync(path, `listen: "127.0.0.1:${clientPort}"\nmax_pending: 268435456\n${mesh(others)}`);
    const server = new ManagedProcess({
      command: ["ip", "netns", "exec", namespaces.name(i), findNatsServer() ?? "nats-server", "-c", path],
      logPath: join(folder, `nats${i}.log`),
    });
    defer(() => server.kill());
  }

  const cuts = new Cuts((from, to, isCut) => namespaces.cut(from, to, isCut));
  /** Drops packets in each of the given directions for a random time. */
  const cut = async (
    random: Random,
    ways: readonly (readonly [number, number])[],
    maxMs: number,
  ): Promise<void> => {
    for (const [from, to] of ways) await cuts.change(from, to, true);
    await pause(random, 200, maxMs);
    for (const [from, to] of ways) await cuts.change(from, to, false);
  };
  const numbers = (targets: readonly Target[]): number[] =>
    membersOf(targets).map(({ name }) => numberOf(name));
  const faults: readonly Fault[] = [
    {
      name: "partial partition between two nodes",
      weight: 5,
      pickTargets: (random, cluster) => pick(random, cluster.members, 2),
      run: async (random, targets) => {
        const [a = 0, b = 0] = numbers(targets);
        await cut(
          random,
          [
            [a, b],
            [b, a],
          ],
          12_000,
        );
      },
    },
    {
      name: "one-way partition",
      weight: 3,
      pickTargets: (random, cluster) => pick(random, cluster.members, 2),
      run: async (random, targets) => {
        const [a = 0, b = 0] = numbers(targets);
        await cut(random, [[a, b]], 12_000);
      },
    },
    {
      name: "isolated node",
      weight: 3,
      pickTargets: one,
      run: async (random, targets) => {
        const [alone = 0] = numbers(targets);
        const others = machines.filter((i) => i !== alone);
        await cut(
          random,
          [...others.map((i) => [i, alone] as const), ...others.map((i) => [alone, i] as const)],
          12_000,
        );
      },
    },
    {
      name: "flapping link",
      weight: 2,
      pickTargets: (random, cluster) => pick(random, cluster.members, 2),
      run: async (random, targets) => {
        const [a = 0, b = 0] = numbers(targets);
        for (let i = 0; i < 8; i++) {
          await cut(random, [[a, b]], 1000);
          await pause(random, 0, 1000);
        }
      },
    },
  ];
  return {
    faults,
    environmentOf: (name) => ({
      prefix: ["ip", "netns", "exec", namespaces.name(numberOf(name))],
      host: namespaces.address(numberOf(name)),
      nats: `nats://127.0.0.1:${clientPort}`,
    }),
    // For the router's nats-server, which reaches every node.
    natsConfiguration: mesh(machines.map((i) => namespaces.address(i))),
  };
};
