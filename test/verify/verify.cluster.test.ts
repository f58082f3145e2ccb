import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { focuses } from "#sim";
import { releases } from "../releases/list.ts";
import { buildStampOf } from "../upgrade/release-build.ts";
import { type Outcome, UsageError } from "./host.ts";
import { exited, FakeHost } from "./testing/fixture.ts";

/** A host on which the commands that contain `text` end with `outcome`. */
function hostWhere(text: string, outcome: Outcome): FakeHost {
  const host = new FakeHost();
  host.respond = (line) => (line.includes(text) ? outcome : undefined);
  return host;
}

describe("a whole run", () => {
  it("runs the bank under each kind of fault, and an upgrade from each release", async () => {
    const host = new FakeHost();
    expect(await host.verify()).toBe(0);
    for (const kind of ["processes", "network", "power", "disks", "clocks"])
      expect(host.argumentsOf("chaos/main.js")).toContain(`${kind} --bank --nodes 4 --minutes 1`);
    expect(host.argumentsOf("upgrade/main.js --release")).toEqual(releases);
    expect(host.row("chaos-power")).toBe("passed | 0:01 | .cache/verify/chaos-power.log");
    expect(host.output).toMatch(/^commit aaaaaaaa\n.*\n(\d+) of \1 parts have passed\n$/s);
    expect(host.argumentsOf("sim/main.js")).toEqual([]);
  });

  it("continues after a failure, whose exit code outranks that of a skip", async () => {
    const host = hostWhere("main.js processes", exited(1));
    host.isRoot = false;
    expect(await host.verify()).toBe(1);
    expect(host.row("chaos-processes")).toMatch(
      /^FAILED .* .cache\/verify\/chaos-processes.log \| exit code 1$/,
    );
    expect(host.row("chaos-keys")).toMatch(/^passed/);
  });

  it("fails a part that reaches its limit", async () => {
    const host = hostWhere("clients/main.js", { end: "timed-out" });
    expect(await host.verify("--only", "clients")).toBe(1);
    expect(host.row("clients")).toMatch(/^FAILED .* stopped at its limit of 15 min/);
  });

  it("prints the table after an interruption, and starts no further part", async () => {
    const host = hostWhere("main.js network", { end: "interrupted" });
    expect(await host.verify()).toBe(130);
    expect(host.row("chaos-processes")).toMatch(/^passed/);
    expect(host.row("chaos-network")).toMatch(/^INTERRUPTED/);
    expect(host.row("chaos-power")).toBe("not run");
  });

  it("records no skip for a probe that was interrupted", async () => {
    const host = hostWhere("npm view", { end: "interrupted" });
    expect(await host.verify("--only", "install-git")).toBe(130);
    expect(host.row("install-git")).toBe("not run");
  });

  it("runs no part for --list and --setup", async () => {
    const host = new FakeHost();
    expect(await host.verify("--list")).toBe(0);
    expect([host.row("deploy"), host.commands]).toEqual([expect.stringMatching(/^limit 90 min/), []]);
    host.isRoot = false;
    expect(await host.verify("--setup")).toBe(3);
    expect(host.argumentsOf("dist/")).toEqual([]);
  });
});

describe("a part that cannot run is skipped", () => {
  it("without root, and installs nothing", async () => {
    const host = hostWhere("command -v", exited(1));
    host.isRoot = false;
    expect(await host.verify("--only", "chaos-power,deploy")).toBe(3);
    expect(host.row("deploy")).toMatch(/^SKIPPED .* needs root/);
    expect(host.argumentsOf("setup.mjs")).toEqual([]);
  });

  it.each([
    ["chaos-network", "type veth", "cannot create network namespaces"],
    ["chaos-disks", "-o loop", "cannot mount XFS"],
    ["upgrade-c9b19ee", "cat-file", "this clone lacks c9b19ee"],
    ["install-tarball", "npm view", "cannot reach the npm registry"],
    ["chaos-power", "command -v xfs_io", "could not install xfs_io (apt package xfsprogs)"],
  ])("%s, if %s fails", async (name, probe, reason) => {
    const host = hostWhere(probe, exited(1));
    expect(await host.verify("--only", name)).toBe(3);
    expect(host.row(name)).toMatch(/^SKIPPED/);
    expect(host.row(name)).toContain(reason);
    expect(host.argumentsOf("dist/")).toEqual([]);
  });

  it.each([
    ["clients", "clients/main.js", exited(2, "tofu: tofu is missing\n"), "tofu: tofu is missing"],
    ["audit", "npm audit", exited(1, "npm error audit endpoint returned an error\n"), "nothing was audited"],
    ["deploy", "vitest.mjs", exited(0, "   Tests  14 passed | 1 skipped (15)\n"), "14 passed | 1 skipped"],
    ["deploy", "vitest.mjs", exited(0, "  Tests  2 passed (2)\n  Tests  2 skipped (2)\n"), "2 skipped"],
  ])("%s, if its command has left checks out", async (name, command, outcome, reason) => {
    const host = hostWhere(command, outcome);
    expect(await host.verify("--only", name)).toBe(3);
    expect(host.row(name)).toMatch(/^SKIPPED/);
    expect(host.row(name)).toContain(reason);
  });

  it("but fails if vitest reports no tests", async () => {
    expect(await hostWhere("vitest.mjs", exited(0)).verify("--only", "deploy")).toBe(1);
  });

  it("but fails if the audit finds a vulnerability", async () => {
    const host = hostWhere("npm audit", exited(1, "1 high severity vulnerability\n"));
    expect(await host.verify("--only", "audit")).toBe(1);
  });

  it("but an upgrade needs no registry once its release is built", async () => {
    const host = hostWhere("npm view", exited(1));
    host.files.add(buildStampOf("c9b19ee"));
    expect(await host.verify("--only", "upgrade-c9b19ee")).toBe(0);
  });
});

describe("the set-up", () => {
  it("installs only the missing programs, before the first part", async () => {
    const host = new FakeHost();
    const missing = new Map([
      ["command -v tofu", "conda opentofu"],
      ["command -v patroni", "apt patroni"],
    ]);
    host.respond = (line) => {
      for (const [check, install] of missing) {
        if (line.endsWith(check)) return exited(1);
        if (line.endsWith(install)) missing.delete(check);
      }
      return exited(0, "progress\n/conda/bin\n");
    };
    expect(await host.verify("--only", "chaos-keys,clients")).toBe(0);
    expect(host.argumentsOf("setup.mjs")).toEqual(["conda opentofu", "apt patroni"]);
    expect(host.path).toEqual(["/conda/bin"]);
    expect(host.commands.findIndex((line) => line.includes("dist/"))).toBe(host.commands.length - 2);
  });

  it("does not offer a declined package again", async () => {
    const host = hostWhere("command -v xfs_io", exited(1));
    expect(await host.verify("--only", "chaos-power,chaos-disks")).toBe(3);
    expect(host.argumentsOf("setup.mjs")).toEqual(["apt xfsprogs"]);
  });

  it("reports why conda-forge failed, and then leaves the system as it is", async () => {
    const host = new FakeHost();
    host.respond = (line) => (/consul/.test(line) ? exited(1, "kvorum: no micromamba\n") : undefined);
    expect(await host.verify("--only", "clients")).toBe(3);
    expect(host.row("clients")).toContain("| no micromamba");
    expect(host.argumentsOf("setup.mjs")).toEqual(["conda consul"]);
  });
});

describe("a search", () => {
  const threeBatches = ["--search", "--only", "sim-transactions", "--seeds", "210"];
  const batchesOf = (host: FakeHost): string[] => host.argumentsOf("sim/main.js --transactions --seeds");

  it("runs each seed once, in bounded batches, on all cores, from a printed seed", async () => {
    const host = new FakeHost();
    await host.verify(...threeBatches);
    expect(batchesOf(host)).toEqual(["100 --from 1000", "100 --from 1100", "10 --from 1200"]);
    expect([host.runningMax, host.output]).toEqual([2, expect.stringContaining("seeds 1000 to 1209")]);
    await host.verify(...threeBatches);
    expect(batchesOf(host)[0]).toBe("100 --from 2000");
    await host.verify("--search", "--only", "sim-transactions", "--seeds", "3", "--from", "7");
    expect(batchesOf(host)).toEqual(["2 --from 7", "1 --from 9"]);
  });

  it("fails if one batch fails, and still runs the others", async () => {
    const host = hostWhere("--from 1100", exited(1));
    expect(await host.verify(...threeBatches)).toBe(1);
    expect([host.row("sim-transactions"), batchesOf(host).length]).toEqual([
      expect.stringMatching(/^FAILED/),
      3,
    ]);
  });

  it("has every focused simulation, and longer chaos", async () => {
    const host = new FakeHost();
    host.cores = 1;
    expect(await host.verify("--search", "--seeds", "1", "--from", "1")).toBe(0);
    const expected = focuses.map(({ name }) => `${name} --seeds 1 --from 1`);
    expect(host.argumentsOf("--focus").sort()).toEqual(expected.sort());
    expect(host.argumentsOf("chaos/main.js")).toContain("counter --minutes 5");
  });

  it("has every mode of the simulator", async () => {
    // An import would run the command, so its flags are read from its source.
    const source = readFileSync(new URL("../../sim/main.ts", import.meta.url), "utf8");
    const switches = [...source.matchAll(/([\w-]+)"?: \{ type: "boolean"/g)].map(([, name]) => `--${name}`);
    const otherSwitches = ["--mutants", "--rate", "--record", "--verbose"];
    const modes = switches.filter((flag) => !otherSwitches.includes(flag));
    const host = new FakeHost();
    await host.verify("--search", "--seeds", "1");
    const used = host.argumentsOf("sim/main.js").flatMap((line) => line.match(/--[\w-]+/g) ?? []);
    expect(new Set(used)).toEqual(new Set([...modes, "--focus", "--seeds", "--from"]));
  });
});

it.each([
  [["--only", "chaos"], 'there is no part "chaos"'],
  [["--only", "sim-mixed"], 'there is no part "sim-mixed"'],
  [["--seeds", "5"], "belong to npm run search"],
  [["--search", "--seeds", "0"], "--seeds must be an integer"],
  [["--search", "--seeds", "1e3"], "--seeds must be an integer"],
  [["--search", "--from", "2147483647"], "--from must be an integer"],
  [["--minutes", "soon"], "--minutes must be above 0"],
  [["--minutes", ""], "--minutes must be above 0"],
  [["--fast"], "usage: npm run verify"],
  [["clients"], "usage: npm run verify"],
])("rejects %j before anything runs", async (args, message) => {
  const host = new FakeHost();
  const error = await host.verify(...args).catch((thrown) => thrown);
  expect(error).toBeInstanceOf(UsageError);
  expect([error.message, host.commands]).toEqual([expect.stringContaining(message), []]);
});
