import { expect, it } from "vitest";
import { checkClusterVersion } from "./command-versions.ts";
import { decodeCommand, encodeCommand } from "./commands.ts";

it.each([{ sharing_enabled: false }, { max_leases_per_token: 1 }, { max_leases_per_file_token: 1 }])(
  "R11: %o needs cluster version 6",
  (changes) => {
    const command = { name: "config.set", changes } as const;
    expect(checkClusterVersion(command, 5)).toContain("needs cluster version 6");
    expect(checkClusterVersion(command, 6)).toBeUndefined();
  },
);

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
