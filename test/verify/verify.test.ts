import { describe, expect, it } from "vitest";
import { releases } from "../releases/list.ts";
import { buildStampOf } from "../upgrade/release-build.ts";
import { type Outcome, UsageError } from "./host.ts";
import { statePath } from "./state.ts";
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
      expect(host.argumentsOf("chaos/main.js")).toContain(`${kind} --bank --nodes 4 --minutes 5`);
    expect(host.argumentsOf("upgrade/main.js --release")).toEqual(releases);
    expect(host.row("chaos-power")).toBe(
      "passed | 5 min | 0:01 | aaaaaaaa | now | .cache/verify/chaos-power.log",
    );
    expect(host.output).toMatch(/\n(\d+) of \1 parts have passed in full on aaaaaaaa\n$/);
  });

  it("shows a short part as short, and does not count it as passed in full", async () => {
    const host = new FakeHost();
    expect(await host.verify("--short", "--only", "sim-mixed,chaos-power,clients")).toBe(0);
    expect(host.row("sim-mixed")).toMatch(/^passed \(short\) \| 4 seeds/);
    expect(host.row("chaos-power")).toMatch(/^passed \(short\) \| 0.25 min/);
    expect(host.output).toMatch(/\n1 of \d+ parts have passed in full/);
    await host.verify("--minutes", "4", "--only", "chaos-power");
    expect(host.row("chaos-power")).toMatch(/^passed \(short\) \| 4 min/);
  });

  it("continues after a failure, whose exit code outranks that of a skip", async () => {
    const host = hostWhere("main.js processes", exited(1));
    host.isRoot = false;
    expect(await host.verify("--short")).toBe(1);
    expect(host.row("chaos-processes")).toMatch(
      /^FAILED .* exit code 1; .cache\/verify\/chaos-processes.log$/,
    );
    expect(host.row("clients")).toMatch(/^passed/);
  });

  it("fails a part that reaches its limit", async () => {
    const host = hostWhere("clients/main.js", { end: "timed-out" });
    expect(await host.verify("--only", "clients")).toBe(1);
    expect(host.row("clients")).toMatch(/^FAILED .* stopped at its limit of 15 min/);
  });

  it("prints the table after an interruption, and starts no further part", async () => {
    const host = hostWhere("main.js network", { end: "interrupted" });
    expect(await host.verify("--short")).toBe(130);
    expect(host.row("chaos-processes")).toMatch(/^passed/);
    expect(host.row("chaos-network")).toMatch(/^INTERRUPTED/);
    expect(host.row("chaos-power")).toBe("not run");
  });

  it("records no skip for a probe that was interrupted", async () => {
    const host = hostWhere("npm view", { end: "interrupted" });
    expect(await host.verify("--only", "install-git")).toBe(130);
    expect(host.row("install-git")).toBe("not run");
  });

  it("replaces a part's earlier result before it starts, in case this process is killed", async () => {
    const host = new FakeHost();
    await host.verify("--only", "clients");
    let saved = "";
    host.respond = (line) => {
      if (line.includes("clients/main.js")) saved = host.files.get(statePath) ?? "";
      return undefined;
    };
    await host.verify("--only", "clients");
    expect(JSON.parse(saved)).toMatchObject({ clients: { result: "interrupted" } });
  });

  it("runs no part for --list and --setup", async () => {
    const host = new FakeHost();
    expect(await host.verify("--list")).toBe(0);
    expect([host.row("deploy"), host.commands]).toEqual([expect.stringMatching(/^limit 60 min/), []]);
    host.isRoot = false;
    expect(await host.verify("--setup")).toBe(3);
    expect([host.argumentsOf("dist/"), host.files.has(statePath)]).toEqual([[], false]);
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
    ["nodes", "--setup", "could not install the versions of Node"],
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
    ["deploy", "vitest.mjs", exited(0, "   Tests  14 passed | 1 skipped (15)\n"), "14 passed | 1 skipped"],
    ["nodes", "nodes.mjs", exited(0, "  Tests  2 passed (2)\n  Tests  2 skipped (2)\n"), "2 skipped"],
  ])("%s, if its command has left checks out", async (name, command, outcome, reason) => {
    const host = hostWhere(command, outcome);
    expect(await host.verify("--only", name)).toBe(3);
    expect(host.row(name)).toMatch(/^SKIPPED/);
    expect(host.row(name)).toContain(reason);
  });

  it("but fails if vitest reports no tests", async () => {
    expect(await hostWhere("vitest.mjs", exited(0)).verify("--only", "deploy")).toBe(1);
  });

  it("but an upgrade needs no registry once its release is built", async () => {
    const host = hostWhere("npm view", exited(1));
    host.files.set(buildStampOf("c9b19ee"), "");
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
    expect(host.row("clients")).toContain("| no micromamba;");
    expect(host.argumentsOf("setup.mjs")).toEqual(["conda consul"]);
  });
});

describe("earlier results", () => {
  const only = ["--only", "chaos-clocks,clients"];

  it("stay in the table with their commits, and do not affect the exit code", async () => {
    const host = hostWhere("main.js clocks", exited(1));
    await host.verify(...only);
    host.tree = { commit: "bbbbbbbbbb", isClean: true };
    expect(await host.verify("--only", "install-git")).toBe(0);
    expect(host.row("chaos-clocks")).toMatch(/^FAILED .* aaaaaaaa \| earlier/);
    expect(host.row("clients")).toMatch(/^passed .* aaaaaaaa \| earlier/);
    expect(host.row("install-git")).toMatch(/^passed .* bbbbbbbb \| now/);
    expect(host.output).toMatch(/\n1 of \d+ parts have passed in full on bbbbbbbb/);
  });

  it("are kept by --resume only if they passed", async () => {
    const host = hostWhere("main.js clocks", exited(1));
    await host.verify(...only);
    host.respond = () => undefined;
    expect(await host.verify(...only, "--resume")).toBe(0);
    expect(host.argumentsOf("dist/test/")).toEqual([expect.stringContaining("clocks")]);
    await host.verify(...only);
    expect(host.argumentsOf("dist/test/")).toHaveLength(2);
  });

  it.each([
    ["on another commit", true, { commit: "bbbbbbbbbb", isClean: true }],
    ["if the tree has changes", true, { commit: "aaaaaaaaaa", isClean: false }],
    ["if the tree had changes", false, { commit: "aaaaaaaaaa", isClean: true }],
  ])("are not kept %s", async (_, isClean, later) => {
    const host = new FakeHost();
    host.tree = { ...host.tree, isClean };
    await host.verify(...only);
    host.tree = later;
    await host.verify(...only, "--resume");
    expect(host.argumentsOf("dist/test/")).toHaveLength(2);
  });

  it("are not kept for other options, unless those do not affect the part", async () => {
    const host = new FakeHost();
    await host.verify(...only, "--short");
    await host.verify(...only, "--resume");
    expect(host.argumentsOf("dist/test/")).toEqual([expect.stringContaining("--minutes 5")]);
  });

  it("belong to no commit if the tree changed during the part", async () => {
    const host = new FakeHost();
    host.respond = (line) => {
      if (line.includes("clients/main.js")) host.tree = { commit: "bbbbbbbbbb", isClean: true };
      return undefined;
    };
    await host.verify(...only);
    expect(host.row("chaos-clocks")).toContain("| aaaaaaaa |");
    expect(host.row("clients")).toContain("| aaaaaaaa+changes |");
  });
});

describe("seeds", () => {
  const threeBatches = ["--only", "sim-transactions", "--seeds", "210"];
  const batchesOf = (host: FakeHost): string[] => host.argumentsOf("sim/main.js --transactions --seeds");

  it("run once each, in bounded batches, on all cores, from a printed seed", async () => {
    const host = new FakeHost();
    await host.verify(...threeBatches);
    expect(batchesOf(host)).toEqual(["100 --from 1000", "100 --from 1100", "10 --from 1200"]);
    expect([host.runningMax, host.row("sim-transactions")]).toEqual([
      2,
      expect.stringContaining("seed 1000"),
    ]);
    await host.verify(...threeBatches);
    expect(batchesOf(host)[0]).toBe("100 --from 2000");
    await host.verify("--only", "sim-transactions", "--seeds", "3", "--from", "7");
    expect(batchesOf(host)).toEqual(["2 --from 7", "1 --from 9"]);
  });

  it("resume with the unfinished batches, also on another number of cores", async () => {
    const host = hostWhere("--from 1100", { end: "interrupted" });
    host.cores = 1;
    expect(await host.verify(...threeBatches)).toBe(130);
    expect(host.row("sim-transactions")).toContain("1 of 3 batches have passed");
    host.respond = () => undefined;
    host.cores = 8;
    expect(await host.verify(...threeBatches, "--resume")).toBe(0);
    expect(batchesOf(host)).toEqual(["100 --from 1100", "10 --from 1200"]);
    expect(host.row("sim-transactions")).toContain("| 0:04 |");
  });

  it("that failed are run again by --resume, and not replaced by fresh ones", async () => {
    const host = hostWhere("--from 1100", exited(1));
    expect(await host.verify(...threeBatches)).toBe(1);
    expect(host.row("sim-transactions")).toContain("npm run sim -- --transactions --seeds 100 --from 1100");
    expect(await host.verify(...threeBatches, "--resume")).toBe(1);
    expect(batchesOf(host)).toEqual(["100 --from 1100"]);
  });
});

describe("bad input is rejected before anything runs", () => {
  it.each([
    ["--only deploy,chaos", 'there is no part "chaos"; the parts are sim-mixed, '],
    ["--only=", 'there is no part ""'],
    ["--only", "argument missing"],
    ["--seeds 0", '--seeds must be an integer from 1 to 1000000, not "0"'],
    ["--seeds 1.5", "--seeds must be an integer"],
    ["--from 2147483647", "--from must be an integer"],
    ["--minutes soon", "--minutes must be above 0"],
    ["--fast", "Unknown option '--fast'"],
    ["deploy", "Unexpected argument 'deploy'"],
  ])("%s", async (line, message) => {
    const host = new FakeHost();
    const error = await host.verify(...line.split(" ")).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(UsageError);
    expect(String(error)).toContain(message);
    expect(host.commands).toEqual([]);
  });

  it.each<[string, (state: string) => string]>([
    ["truncated", (state) => state.slice(0, 30)],
    ["empty", () => ""],
    ["a list", () => "[]"],
    ["with an unknown result", (state) => state.replace('"result":"passed"', '"result":"fine"')],
    ["with empty batches", (state) => state.replace('"batchSeeds":2', '"batchSeeds":0')],
  ])("a state file that is %s", async (_, damage) => {
    const host = new FakeHost();
    await host.verify("--short", "--only", "sim-mixed");
    const damaged = damage(host.files.get(statePath) ?? "");
    host.files.set(statePath, damaged);
    await expect(host.verify()).rejects.toThrow(/^\.cache\/verify\/state\.json is damaged: .*; delete it/s);
    expect([host.commands, host.files.get(statePath)]).toEqual([[], damaged]);
  });
});
