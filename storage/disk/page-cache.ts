import { execFile } from "node:child_process";
import { promisify } from "node:util";

/** Evicts each file with `dd`. It ignores a file that a compaction has deleted meanwhile. */
const script = `for file in *.sst *.blob; do
  dd if="$file" iflag=nocache count=0 status=none || [ ! -e "$file" ] || exit 1
done`;
const timeoutMs = 600_000;

/**
 * Removes the table and blob files in `dir` from the kernel's page cache. Node has no API for this, so it
 * runs `dd` from GNU coreutils.
 * @throws Error if the system has no such `dd`
 */
export async function dropTablePages(dir: string): Promise<void> {
  await promisify(execFile)("sh", ["-c", script], { cwd: dir, timeout: timeoutMs });
}
