import { expect, it } from "vitest";
import type { AuditEntry } from "#proto";
import { MachineFixture } from "../../testing/machine-fixture.ts";
import { type Command, encodeCommand } from "../commands.ts";
import { encodeEntry } from "../machine.ts";

const newFixture = (): MachineFixture => new MachineFixture({ shards: 1, replicas: 1, partition: "hash" });
const entry = (key: string, more: Partial<AuditEntry> = {}): AuditEntry => ({
  key,
  version: 0,
  type: "data",
  atMicros: 1,
  by: "app",
  address: "",
  server: "n1",
  protocol: "http",
  operation: "deleteRange",
  target: "",
  outcome: "started",
  ...more,
});
const many = (count: number, name: string, more: Partial<AuditEntry> = {}): AuditEntry[] =>
  Array.from({ length: count }, (_, i) => entry(`${name}${i}`, more));
const append = (...entries: AuditEntry[]): Command => ({ name: "audit", entries });
const stored = ({ machine }: MachineFixture): AuditEntry[] =>
  [...machine.state.audit.rows.values()].map((row) => row.entry);
const keys = (fixture: MachineFixture): string[] => stored(fixture).map(({ key }) => key);

it("R84: a change and its record are applied together or not at all, and a replay adds no record", () => {
  const f = newFixture();
  const set = (key: string, replicas: number): Command => {
    const command = { name: "config.set", changes: { replicas } } as const;
    const once = { name: "once", key: "k", fingerprint: "f", status: 200, body: {}, command } as const;
    return { name: "audit", entries: [entry(key)], command: once };
  };
  expect(f.entry([set("invalid", 2), set("first", 5), set("repeat", 5)])).toMatchObject([
    { ok: false },
    { ok: true },
    { ok: true, replayed: true },
  ]);
  expect([keys(f), f.machine.state.settings.replicas]).toEqual([["first"], 5]);
});

it("R84: only a higher version replaces a record", () => {
  const f = newFixture();
  f.entry([append(entry("a")), append(entry("a", { version: 1, outcome: "ok" })), append(entry("a"))]);
  expect(stored(f)).toMatchObject([{ outcome: "ok" }]);
});

it("R84: a flood evicts only records of its own type and principal, also after a restart (R38)", () => {
  const [steady, restarted] = [newFixture(), newFixture()];
  for (const f of [steady, restarted]) {
    f.one({ name: "config.set", changes: { audit_keep_records: 100 } });
    f.one(append(entry("change", { type: "admin" }), entry("mistake", { by: "ada" })));
    f.one(append(...many(300, "flood"), ...many(300, "denied", { type: "denied" })));
    if (f === restarted) f.machine.load();
    f.one(append(...many(300, "other", { by: "bob" })));
  }
  expect(keys(steady).slice(0, 3)).toEqual(["change", "mistake", "flood251"]);
  expect(keys(steady)).toHaveLength(201);
  expect(restarted.rows()).toBe(steady.rows());
});

it("R84: records are bounded by bytes and by age, and no id is used twice", () => {
  const f = newFixture();
  f.one({ name: "config.set", changes: { audit_keep_bytes: 65_536, audit_keep_ms: 3_600_000 } });
  f.one(append(entry("change", { type: "admin" }), ...many(200, "large", { target: "x".repeat(1_000) })));
  expect(f.machine.state.audit.usageOf("data").bytes).toBeLessThanOrEqual(65_536);
  expect(keys(f)).toHaveLength(61);
  f.one(append(), 4_000_000_000);
  f.machine.load();
  f.one(append(entry("late")), 4_000_000_000);
  expect([...f.machine.state.audit.rows.values()]).toMatchObject([{ id: 202, entry: { key: "late" } }]);
});

it.each([
  { entries: "with a steady time", steadyMicros: 3_000, kept: ["old", "new"] },
  { entries: "of 0.8.0", steadyMicros: undefined, kept: ["new"] },
])("R113: after a step of the clock by two years, entries $entries keep $kept", ({ steadyMicros, kept }) => {
  const f = newFixture();
  f.entry([append(entry("old"))]);
  f.raw(encodeEntry(730 * 86_400_000_000, [encodeCommand(append(entry("new")))], steadyMicros));
  expect(keys(f)).toEqual(kept);
});
