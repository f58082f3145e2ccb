import { expect, it } from "vitest";
import { checkClusterVersion } from "./command-versions.ts";

it.each([{ sharing_enabled: false }, { max_leases_per_token: 1 }, { max_leases_per_file_token: 1 }])(
  "R11: %o needs cluster version 6",
  (changes) => {
    const command = { name: "config.set", changes } as const;
    expect(checkClusterVersion(command, 5)).toContain("needs cluster version 6");
    expect(checkClusterVersion(command, 6)).toBeUndefined();
  },
);
