import { expect, it } from "vitest";
import { checkClusterVersion } from "./command-versions.ts";
import { type Command, decodeCommand, encodeCommand } from "./commands.ts";

it("R11: a new setting needs its version, also with an idempotency key or an audit record", () => {
  const command: Command = { name: "config.set", changes: { max_idempotency_keys_per_shard: 1_000 } };
  const once: Command = { name: "once", key: "k", fingerprint: "f", status: 200, body: null, command };
  for (const wanted of [command, once, { name: "audit", entries: [], command: once } as const]) {
    expect(checkClusterVersion(wanted, 10)).toContain(
      "max_idempotency_keys_per_shard needs cluster version 11",
    );
    expect(checkClusterVersion(wanted, 11)).toBeUndefined();
  }
  expect(checkClusterVersion({ name: "config.set", changes: { replicas: 5 } }, 10)).toBeUndefined();
});

it("R11: a stored token with the role backup needs cluster version 11, also in an import", () => {
  const grants = [{ role: "read" }, { role: "backup" }] as const;
  const token = { id: 1, name: "a", digest: Uint8Array.of(1), replaced: [], grants, createdMicros: 1 };
  for (const command of [
    { name: "token.put", version: 1, change: "changed", token },
    { name: "tokens.import", version: 1, tokens: [token] },
  ] as const) {
    expect(checkClusterVersion(command, 10)).toContain("the role backup needs cluster version 11");
    expect(checkClusterVersion(command, 11)).toBeUndefined();
    const bytes = encodeCommand(command);
    expect(Buffer.from(bytes).toString("hex")).toContain("93a66261636b7570c0c0");
    expect(decodeCommand(bytes)).toMatchObject({ name: command.name });
  }
});
