/** The parts, in the order in which they run. @module */
import process from "node:process";
import { releases } from "../releases/list.ts";
import { buildStampOf } from "../upgrade/release-build.ts";
import { minutesMs } from "./host.ts";
import type { Need } from "./needs.ts";
import { full, type Options } from "./options.ts";
import { byVitestSummary, commandPart, type Part, skippedAt } from "./part.ts";
import * as probes from "./probes.ts";
import * as programs from "./programs.ts";
import { seedsPart } from "./seeds.ts";

const node = process.execPath;
const root: Need = { kind: "root" };
const { natsServer } = programs;

const focusedRuns = {
  recovery: "a recovery under transactions",
  "old-routers": "an upgrade beside an old router",
  "lock-delay": "Consul's lock delay",
  "redis-watch": "Redis's WATCH",
  tokens: "stored tokens",
  reservations: "reservations",
  "large-ranges": "large scans and range deletes",
  "split-quorum": "splits that followers pass by a snapshot",
  archive: "an archive, a standby and a restore",
};

export function listParts(options: Options): readonly Part[] {
  return [
    seedsPart("sim-mixed", "Simulate fresh seeds of all features", ["sim"], options),
    seedsPart("sim-transactions", "Simulate fresh seeds of transactions", ["sim", "--transactions"], options),
    seedsPart("sim-founding", "Simulate fresh seeds of a cluster's founding", ["sim", "--founding"], options),
    ...Object.entries(focusedRuns).map(([name, what]) =>
      seedsPart(`sim-${name}`, `Simulate fresh seeds of ${what}`, ["sim", "--focus", name], options),
    ),
    seedsPart("sim-packets", "Simulate fresh seeds of damaged packets", ["packets"], options),
    commandPart({
      name: "seeds",
      summary: "Run the fuzzers and scenarios with the seeds that npm test leaves out",
      needs: [],
      limitMs: minutesMs(20),
      argv: ["npm", "run", "test:seeds"],
    }),
    commandPart({
      name: "slow",
      summary: "Run the tests with the tag slow, which npm test leaves out",
      needs: [natsServer],
      limitMs: minutesMs(20),
      argv: ["npm", "run", "test:slow"],
    }),
    ...timedParts(options),
    ...releases.map(upgradePart),
    installPart("tarball", "a tarball", []),
    installPart("git", "a git URL", [probes.repository]),
    commandPart({
      name: "clients",
      summary: "Run redis-py, consul lock, OpenTofu and Patroni",
      needs: [natsServer, programs.clientPrograms],
      limitMs: minutesMs(15),
      argv: [node, "dist/test/clients/main.js"],
      judge: skippedAt(2),
    }),
    commandPart({
      name: "s3",
      summary: "Back up, restore and fail over through SeaweedFS",
      needs: [natsServer, programs.s3Server, programs.age],
      limitMs: minutesMs(10),
      argv: [node, "node_modules/vitest/vitest.mjs", "run", "-c", "test/s3/vitest.config.ts"],
      judge: byVitestSummary,
    }),
    commandPart({
      name: "nodes",
      summary: "Run integration tests under the other versions of Node",
      needs: [probes.otherNodes, natsServer, programs.browser],
      limitMs: minutesMs(45),
      argv: [node, "scripts/test-nodes.mjs"],
      judge: byVitestSummary,
    }),
    commandPart({
      name: "deploy",
      summary: "Deploy to hosts and containers in namespaces",
      needs: [root, probes.debianWithNode, probes.machines, probes.npmRegistry, programs.deployPrograms],
      limitMs: minutesMs(60),
      argv: [node, "node_modules/vitest/vitest.mjs", "run", "-c", "test/deploy/vitest.config.ts"],
      judge: byVitestSummary,
    }),
  ];
}

/** The parts that inject faults for `--minutes`. */
function timedParts({ minutes }: Options): readonly Part[] {
  const timed = (name: string, summary: string, args: readonly string[], needs: readonly Need[]): Part => ({
    ...commandPart({
      name,
      summary,
      needs,
      // The last round of faults, the recovery and the final checks follow the duration.
      limitMs: minutesMs(Math.ceil(minutes) + 10),
      argv: [node, ...args, "--minutes", `${minutes}`],
    }),
    options: `${minutes} min`,
    isShort: minutes < full.minutes,
  });
  const chaos = "dist/test/chaos/main.js";
  // With a fourth node, the bank also moves replicas.
  const bank = (kind: string, faults: string, needs: readonly Need[]): Part =>
    timed(
      `chaos-${kind}`,
      `Run the bank under ${faults}`,
      [chaos, kind, "--bank", "--nodes", "4"],
      [...needs, natsServer],
    );
  const volumes = [probes.linux, root, programs.xfsTools, probes.loopVolumes];
  return [
    bank("processes", "kills and pauses", []),
    bank("network", "partitions", [probes.linux, root, programs.iproute, probes.networkNamespaces]),
    bank("power", "power losses", volumes),
    bank("disks", "slow and full disks", [...volumes, programs.compiler]),
    bank("clocks", "clock jumps and drift", [probes.linux, programs.compiler]),
    timed(
      "chaos-history",
      "Check past times, restores and a standby of the bank under kills",
      [chaos, "history"],
      [natsServer],
    ),
    timed("chaos-keys", "Check linearizability and watches under kills and pauses", [chaos], [natsServer]),
    timed("chaos-counter", "Count increments under kills", ["dist/test/chaos/counter.js"], [natsServer]),
  ];
}

function upgradePart(release: string): Part {
  const toBuild = [probes.repository, probes.hasCommit(release), probes.npmRegistry];
  return commandPart({
    name: `upgrade-${release}`,
    summary: `Upgrade a cluster of release ${release} under load`,
    needs: [...toBuild.map((probe) => ({ ...probe, unless: buildStampOf(release) })), natsServer],
    limitMs: minutesMs(20),
    argv: [node, "dist/test/upgrade/main.js", "--release", release],
  });
}

function installPart(source: string, what: string, needs: readonly Need[]): Part {
  return commandPart({
    name: `install-${source}`,
    summary: `Install from ${what} into an empty project, and use the package`,
    needs: [...needs, probes.isolatedFolder, probes.npmRegistry, natsServer],
    limitMs: minutesMs(15),
    argv: [node, "dist/test/verify/install.js", source],
  });
}
