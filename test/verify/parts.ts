/** The tables of `npm run verify` and `npm run search`. Parts run in this order. @module */
import process from "node:process";
import { deployedRelease, releases } from "../releases/list.ts";
import { buildStampOf } from "../upgrade/release-build.ts";
import type { Need } from "./needs.ts";
import { byAuditReport, byVitestSummary, type Part, skippedAt } from "./part.ts";
import * as probes from "./probes.ts";
import * as programs from "./programs.ts";

const node = process.execPath;
const vitest = [node, "node_modules/vitest/vitest.mjs", "run", "-c"];
const chaos = "dist/test/chaos/main.js";
const root: Need = { kind: "root" };
const { natsServer } = programs;
const volumes = [probes.linux, root, programs.xfsTools, probes.loopVolumes];

/** The checks of a release. @param minutes - of each kind of chaos */
export function releaseParts(minutes: number): readonly Part[] {
  return [
    {
      name: "audit",
      summary: "Check the packages of the lock file for known vulnerabilities",
      needs: [probes.npmRegistry],
      // The dashboard's packages ship although they are development dependencies. Offline, npm finds nothing.
      commands: [["npm", "audit", "--include=dev", "--offline=false"]],
      limitMinutes: 5,
      judge: byAuditReport,
    },
    ...releases.map(upgradePart),
    installPart("tarball", "Install the tarballs with npm, pnpm, Yarn and Bun, and run a server", [
      natsServer,
    ]),
    installPart("git", "Install from a git URL and by path, and run a server", [
      probes.repository,
      natsServer,
    ]),
    installPart("runners", "Use kvorum/testing in Jest, node:test, Mocha, Vitest and Bun", []),
    installPart("no-root", "Run npm start without root and without nats-server", [
      root,
      probes.debianWithNode,
      probes.machines,
      probes.repository,
    ]),
    {
      name: "runtimes",
      summary: "Run the client in Node, Bun, Deno, workerd and Chromium",
      needs: [probes.isolatedFolder, probes.npmRegistry, natsServer, programs.browser],
      commands: [[node, "dist/test/runtimes/main.js"]],
      limitMinutes: 15,
    },
    {
      name: "clients",
      summary: "Run Redis libraries, consul lock, OpenTofu and Patroni",
      needs: [natsServer, programs.clientPrograms],
      commands: [[node, "dist/test/clients/main.js"]],
      limitMinutes: 15,
      judge: skippedAt(2),
    },
    {
      name: "s3",
      summary: "Back up, restore and fail over through SeaweedFS",
      needs: [natsServer, programs.s3Server, programs.age],
      commands: [[...vitest, "test/s3/vitest.config.ts"]],
      limitMinutes: 10,
      judge: byVitestSummary,
    },
    {
      name: "migration",
      summary: "Import from Consul, etcd and Redis, and run a generated OpenAPI client",
      needs: [probes.isolatedFolder, probes.npmRegistry, natsServer, programs.importSources],
      commands: [[...vitest, "test/migration/vitest.config.ts"]],
      limitMinutes: 15,
      judge: byVitestSummary,
    },
    {
      name: "deploy",
      summary: "Deploy to hosts and containers in namespaces",
      needs: [
        root,
        probes.debianWithNode,
        probes.machines,
        probes.tapDevices,
        probes.npmRegistry,
        probes.repository,
        probes.hasCommit(deployedRelease),
        programs.deployPrograms,
        programs.compiler,
      ],
      commands: [[...vitest, "test/deploy/vitest.config.ts"]],
      limitMinutes: 90,
      judge: byVitestSummary,
    },
    {
      name: "growth",
      summary: "Grow a cluster from 3 to 9 nodes and shrink it, under load",
      needs: [natsServer],
      commands: [[node, chaos, "growth"]],
      limitMinutes: 15,
    },
    {
      name: "history-budget",
      summary: "Write three times the size of small disks, then fill and free them",
      needs: [natsServer, ...volumes],
      commands: [[node, chaos, "history-budget"]],
      limitMinutes: 45,
    },
    {
      name: "dead-shard",
      summary: "Load a shard without a quorum for 5 min, beside healthy ones",
      needs: [natsServer],
      commands: [[node, chaos, "dead-shard"]],
      limitMinutes: 10,
    },
    {
      name: "files",
      summary: "Damage one file in each of 2,000 copies of stopped stores",
      needs: [programs.compiler],
      commands: [[node, chaos, "files"]],
      limitMinutes: 30,
    },
    ...chaosParts(minutes),
  ];
}

export interface SearchSize {
  /** The first seed of each kind of simulation. */
  readonly from: number;
  readonly seeds: number;
  /** Of each kind of chaos. */
  readonly minutes: number;
  readonly cores: number;
}

const sim = "dist/sim/main.js";
/** The name, the subject and the arguments of each kind of simulation. */
const simulations = [
  ["mixed", "all features", [sim]],
  ["transactions", "transactions", [sim, "--transactions"]],
  ["founding", "a cluster's founding", [sim, "--founding"]],
  ["convergence", "placement on modelled nodes", [sim, "--convergence"]],
  ["load", "placement on saturated nodes", [sim, "--convergence", "--load"]],
  ["recovery", "a recovery under transactions", [sim, "--focus", "recovery"]],
  ["barrier", "an upgrade from too old a release", [sim, "--focus", "barrier"]],
  ["version-log", "reads of the past beside purges, splits and merges", [sim, "--focus", "version-log"]],
  ["lock-delay", "Consul's lock delay", [sim, "--focus", "lock-delay"]],
  ["redis-watch", "Redis's WATCH", [sim, "--focus", "redis-watch"]],
  ["redis-order", "Redis's pipelines", [sim, "--focus", "redis-order"]],
  ["redis-scripts", "Redis's scripts", [sim, "--focus", "redis-scripts"]],
  ["tokens", "stored tokens", [sim, "--focus", "tokens"]],
  ["reservations", "reservations", [sim, "--focus", "reservations"]],
  ["large-ranges", "large scans and range deletes", [sim, "--focus", "large-ranges"]],
  ["dead-shard", "load on a shard without a quorum", [sim, "--focus", "dead-shard"]],
  ["slices", "entries that are applied in slices", [sim, "--focus", "slices"]],
  ["clocks", "steps of one clock and of all clocks", [sim, "--focus", "clocks"]],
  ["tenants", "rates and sharing", [sim, "--focus", "tenants"]],
  ["catch-up", "followers that catch up under load", [sim, "--focus", "catch-up"]],
  [
    "empty-shards",
    "automatic merges, and a keyspace that starts on a quorum",
    [sim, "--focus", "empty-shards"],
  ],
  ["split-quorum", "splits that followers pass by a snapshot", [sim, "--focus", "split-quorum"]],
  ["archive", "an archive, a standby and a restore", [sim, "--focus", "archive"]],
  ["archive-clocks", "an archive's pruning while clocks step", [sim, "--focus", "archive-clocks"]],
  ["archive-outage", "an archive beside a shard without a quorum", [sim, "--focus", "archive-outage"]],
  ["slow-links", "every operation over slow links", [sim, "--focus", "slow-links"]],
  ["damage", "damaged stores", [sim, "--focus", "damage"]],
  ["packets", "damaged packets", ["dist/node/packets/main.js"]],
] as const;

/** The long searches for unknown bugs. */
export function searchParts(size: SearchSize): readonly Part[] {
  return [
    ...simulations.map(([name, subject, args]) => ({
      name: `sim-${name}`,
      summary: `Simulate ${size.seeds} seeds of ${subject}`,
      needs: [],
      commands: seedBatches(size).map((flags) => [node, ...args, ...flags]),
      limitMinutes: 20,
    })),
    {
      name: "sim-full-size",
      summary: "Simulate one seed of placement on 100 nodes with 50,000 shards",
      needs: [],
      commands: [[node, sim, "--convergence", "--full-size", "--seeds", "1", "--from", `${size.from}`]],
      // The simulator's watchdog reports such a run as hanging after an hour.
      limitMinutes: 65,
    },
    {
      name: "seeds",
      summary: "Run the fuzzers and scenarios with the seeds that npm test leaves out",
      needs: [],
      commands: [["npm", "run", "test:seeds"]],
      limitMinutes: 20,
    },
    ...chaosParts(size.minutes),
  ];
}

/** Bounds the memory of a process. Smaller batches spend much of their time compiling. */
const batchSeedsMax = 100;

/** @returns the flags of each batch */
function seedBatches({ from, seeds, cores }: SearchSize): string[][] {
  const batchSeeds = Math.min(batchSeedsMax, Math.ceil(seeds / cores));
  const end = from + seeds;
  const batches: string[][] = [];
  for (let first = from; first < end; first += batchSeeds)
    batches.push(["--seeds", `${Math.min(batchSeeds, end - first)}`, "--from", `${first}`]);
  return batches;
}

function chaosParts(minutes: number): readonly Part[] {
  const part = (
    name: string,
    summary: string,
    args: readonly string[],
    needs: readonly Need[] = [],
  ): Part => ({
    name: `chaos-${name}`,
    summary: `${summary}, for ${minutes} min`,
    needs: [...needs, natsServer],
    commands: [[node, ...args, "--minutes", `${minutes}`]],
    // The last round of faults, the recovery and the final checks follow the duration.
    limitMinutes: Math.ceil(minutes) + 10,
  });
  // With a fourth node, the bank also moves replicas.
  const bank = (kind: string, faults: string, needs: readonly Need[]): Part =>
    part(kind, `Run the bank under ${faults}`, [chaos, kind, "--bank", "--nodes", "4"], needs);
  return [
    bank("processes", "kills and pauses", []),
    bank("network", "partitions", [probes.linux, root, programs.iproute, probes.networkNamespaces]),
    bank("power", "power losses", volumes),
    bank("disks", "slow and full disks", [...volumes, programs.compiler]),
    bank("clocks", "clock jumps and drift", [probes.linux, programs.compiler]),
    part("history", "Check past times, restores and a standby of the bank under kills", [chaos, "history"]),
    part("keys", "Check linearizability and watches under kills and pauses", [chaos]),
    part("counter", "Count increments under kills", [chaos, "counter"]),
  ];
}

function upgradePart(release: string): Part {
  const toBuild = [probes.repository, probes.hasCommit(release), probes.npmRegistry];
  return {
    name: `upgrade-${release}`,
    summary: `Upgrade a cluster of release ${release} under load`,
    needs: [...toBuild.map((probe) => ({ ...probe, unless: buildStampOf(release) })), natsServer],
    commands: [[node, "dist/test/upgrade/main.js", "--release", release]],
    limitMinutes: 20,
  };
}

function installPart(check: string, summary: string, needs: readonly Need[]): Part {
  return {
    name: `install-${check}`,
    summary,
    needs: [probes.isolatedFolder, probes.npmRegistry, ...needs],
    commands: [[node, "dist/test/verify/install.js", check]],
    limitMinutes: 15,
  };
}
