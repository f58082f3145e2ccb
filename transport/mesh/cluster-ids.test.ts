import { describe, expect, it } from "vitest";
import { firstClusterId, recoveredClusterId, supersedes } from "./cluster-ids.ts";

const secret = "00112233445566778899aabbccddeeff";
const first = firstClusterId(secret);
const second = recoveredClusterId(secret, first, "a") ?? "";
const third = recoveredClusterId(secret, second, "b") ?? "";

describe("a cluster's id", () => {
  it("proves its descent (R43)", () => {
    expect([supersedes(second, first), supersedes(third, first), supersedes(third, second)]).toEqual([
      true,
      true,
      true,
    ]);
    expect([supersedes(first, second), supersedes(first, first), supersedes(second, third)]).toEqual([
      false,
      false,
      false,
    ]);
  });

  it("cannot be forged without the secret (R40)", () => {
    for (const invented of [`${first}.x`, `${first}1`, "", firstClusterId("another"), `${third.slice(1)}0`])
      expect(supersedes(invented, first), invented).toBe(false);
  });

  it("differs between two recoveries of the same cluster, and neither supersedes the other", () => {
    const rival = recoveredClusterId(secret, first, "c") ?? "";
    expect(rival).not.toBe(second);
    expect(supersedes(rival, second) || supersedes(second, rival)).toBe(false);
  });

  it("never reveals the secret: the chain ends before it", () => {
    let latest: string | undefined = first;
    const seen: string[] = [];
    while (latest !== undefined) {
      seen.push(latest);
      latest = recoveredClusterId(secret, latest, "m");
    }
    expect(seen).toHaveLength(16);
    expect(seen.some((id) => id.includes(secret))).toBe(false);
    expect(recoveredClusterId("another", first, "m")).toBeUndefined();
  });
});
