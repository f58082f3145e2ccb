import { existsSync, readFileSync } from "node:fs";

const statPath = "/proc/self/stat";
/** Linux reports these times in hundredths of a second on every platform. */
const msPerTick = 10;

/** Only Linux reports the CPU time of child processes. */
export const countsChildren = existsSync(statPath);

/** @returns {number} the CPU time of this process and, on Linux, of its descendants that have ended */
export function cpuMs() {
  const { user, system } = process.cpuUsage();
  return Math.round((user + system) / 1000) + (countsChildren ? childrenMs() : 0);
}

function childrenMs() {
  const stat = readFileSync(statPath, "latin1");
  // The process's name may contain spaces. The fields after it start with the third.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [userTicks, systemTicks] = fields.slice(13, 15);
  return (Number(userTicks) + Number(systemTicks)) * msPerTick;
}
