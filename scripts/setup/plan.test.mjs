import { describe, expect, it } from "vitest";
import {
  chromium,
  debianPackages,
  isYes,
  natsServer,
  needsPreparing,
  nodeProblem,
  packagesAreStale,
  planBuild,
  planInstall,
  serverCandidates,
  serverProblem,
} from "./plan.mjs";

/** @param {...string} programs */
const having =
  (...programs) =>
  /** @param {string} program */
  (program) =>
    programs.includes(program);

describe("the version of Node", () => {
  it.each(["26.0.0", "26.15.1", "100.0.0"])("%s is accepted", (version) => {
    expect(nodeProblem(version)).toBeUndefined();
  });
  it.each(["25.9.0", "20.20.2", "4.0.0"])("%s is rejected with a one-line message", (version) => {
    expect(nodeProblem(version)).toContain(version);
    expect(nodeProblem(version)).not.toContain("\n");
  });
});

it.each([
  { os: "linux", glibc: "2.34", want: undefined },
  { os: "darwin", glibc: undefined, want: undefined },
  { os: "win32", glibc: undefined, want: expect.stringContaining("need WSL") },
  { os: "linux", glibc: undefined, want: expect.stringContaining("not on linux-x64-musl") },
  { os: "linux", glibc: "2.31", want: expect.stringContaining("glibc 2.34 or newer and this is 2.31") },
])("the set-up knows whether servers run on $os with glibc $glibc", ({ want, ...machine }) => {
  expect(serverProblem({ ...machine, arch: "x64" }, ["darwin-x64", "linux-x64-glibc"])).toEqual(want);
});

it("packages are installed when missing or older than the lock file", () => {
  expect(packagesAreStale(undefined, 5)).toBe(true);
  expect(packagesAreStale(4, 5)).toBe(true);
  expect(packagesAreStale(5, 5)).toBe(false);
});

it.each([
  { name: "npm ci in the checkout", isNested: false, isOwnInstall: true, hasCompiler: true, want: true },
  {
    name: "npm ci --omit=dev in the checkout",
    isNested: false,
    isOwnInstall: true,
    hasCompiler: false,
    want: false,
  },
  {
    name: "an install of a bare checkout",
    isNested: false,
    isOwnInstall: false,
    hasCompiler: false,
    want: true,
  },
  { name: "the set-up's own npm ci", isNested: true, isOwnInstall: true, hasCompiler: true, want: false },
])("prepare builds after $name: $want", ({ want, ...facts }) => {
  expect(needsPreparing(facts)).toBe(want);
});

describe("finding a nats-server", () => {
  it("looks on the PATH first", () => {
    expect(serverCandidates("/opt/a:/opt/b").slice(0, 2)).toEqual([
      "/opt/a/nats-server",
      "/opt/b/nats-server",
    ]);
  });
  it("searches folders that a user's PATH often lacks", () => {
    expect(serverCandidates("/bin")).toContain("/usr/sbin/nats-server");
    expect(serverCandidates(undefined)).toContain("/usr/local/bin/nats-server");
  });
  it("searches no folder twice", () => {
    const candidates = serverCandidates("/usr/sbin:/bin");
    expect(new Set(candidates).size).toBe(candidates.length);
  });
});

describe("getting a nats-server", () => {
  const apt = having("apt-get", "sudo");
  /** @param {Parameters<typeof planInstall>[0]} machine */
  const planServer = (machine) => planInstall(machine, natsServer);

  it("root without a terminal is not prompted", () => {
    const plan = planServer({ root: true, terminal: false, has: apt });
    expect(plan).toMatchObject({ kind: "run", ask: false });
    expect(plan.kind === "run" && plan.steps.map((step) => step.command[0])).toEqual(["apt-get", "apt-get"]);
  });
  it("root with a terminal is prompted", () => {
    expect(planServer({ root: true, terminal: true, has: apt })).toMatchObject({ kind: "run", ask: true });
  });
  it("other users get sudo after a confirmation", () => {
    const plan = planServer({ root: false, terminal: true, has: apt });
    expect(plan).toMatchObject({ kind: "run", ask: true });
    expect(plan.kind === "run" && plan.steps.every((step) => step.command[0] === "sudo")).toBe(true);
  });
  it("other users without a terminal are shown the command", () => {
    expect(planServer({ root: false, terminal: false, has: apt })).toEqual({
      kind: "cannot",
      message: expect.stringContaining("sudo apt-get install -y --no-install-recommends nats-server"),
    });
  });
  it("without sudo it says what root has to run", () => {
    expect(planServer({ root: false, terminal: true, has: having("dnf") })).toEqual({
      kind: "cannot",
      message: expect.stringContaining("as root: dnf install"),
    });
  });
  it("Homebrew needs no root", () => {
    const plan = planServer({ root: false, terminal: true, has: having("brew", "sudo") });
    expect(plan.kind === "run" && plan.steps[0]?.command).toEqual(["brew", "install", "nats-server"]);
  });
  it("without a package manager it names the binary's place", () => {
    expect(planServer({ root: true, terminal: true, has: having() })).toMatchObject({ kind: "cannot" });
  });
  it("only an explicit yes confirms", () => {
    expect(["y", "Y", "yes\n"].every(isYes)).toBe(true);
    expect(["", "n", "yep", "no"].some(isYes)).toBe(false);
  });
});

it("the tests' browser comes from apt, and otherwise from a variable", () => {
  const plan = planInstall({ root: true, terminal: false, has: having("apt-get") }, chromium);
  expect(plan.kind === "run" && plan.steps.at(-1)?.command).toEqual([
    "apt-get",
    "install",
    "-y",
    "--no-install-recommends",
    "chromium",
  ]);
  expect(planInstall({ root: false, terminal: true, has: having("brew") }, chromium)).toEqual({
    kind: "cannot",
    message: expect.stringContaining("KVORUM_TEST_CHROMIUM"),
  });
});

it("Debian packages come only from apt, without recommended ones, and after a confirmation", () => {
  const wanted = debianPackages(["patroni", "postgresql"]);
  const plan = planInstall({ root: false, terminal: true, has: having("apt-get", "sudo") }, wanted);
  expect(plan).toMatchObject({ kind: "run", ask: true });
  expect(plan.kind === "run" && plan.steps.at(-1)?.command.join(" ")).toBe(
    "sudo apt-get install -y --no-install-recommends patroni postgresql",
  );
  expect(planInstall({ root: true, terminal: true, has: having("dnf") }, wanted).kind).toBe("cannot");
});

describe("what has to be built", () => {
  it.each([
    { name: "never built", built: undefined, sources: { a: "1" }, want: true },
    { name: "as it was", built: { a: "1" }, sources: { a: "1" }, want: false },
    { name: "one changed", built: { a: "1" }, sources: { a: "2" }, want: true },
    { name: "one came", built: { a: "1" }, sources: { a: "1", b: "1" }, want: true },
  ])("$name", ({ built, sources, want }) => {
    expect(planBuild(built, sources)).toEqual({ compile: want, stale: [] });
  });

  it("only the outputs of deleted sources are removed", () => {
    expect(planBuild({ "a.ts": "1", "b/c.ts": "1" }, { "a.ts": "1" })).toEqual({
      compile: true,
      stale: ["dist/b/c.js", "dist/b/c.d.ts"],
    });
  });
});
