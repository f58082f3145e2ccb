import { type Profiler, Session } from "node:inspector";

const functionsShown = 40;

/** Samples this process while `work` runs. */
export function profiled(work: () => void): Profiler.Profile {
  const session = new Session();
  session.connect();
  session.post("Profiler.enable");
  session.post("Profiler.setSamplingInterval", { interval: 200 });
  session.post("Profiler.start");
  work();
  let found: Profiler.Profile = { nodes: [], startTime: 0, endTime: 0 };
  // The callback runs before `post` returns, because the session belongs to this thread.
  session.post("Profiler.stop", (error, result) => {
    if (error !== null) throw error;
    found = result.profile;
  });
  session.disconnect();
  return found;
}

/** Reports self time by module, then by function. */
export function profileReport({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): string {
  const frames = new Map(nodes.map(({ id, callFrame }) => [id, callFrame]));
  const modules = new Map<string, number>();
  const functions = new Map<string, number>();
  let total = 0;
  for (const [at, id] of samples.entries()) {
    const micros = timeDeltas[at] ?? 0;
    const { functionName = "", url = "", lineNumber = 0 } = frames.get(id) ?? {};
    // The profiler's own overhead.
    if (url === "" && functionName === "dispatch") continue;
    const file = url.replace(/^.*\/(dist|node_modules)\//, "");
    const name = file === "" ? functionName : `${functionName || "(anonymous)"} ${file}:${lineNumber + 1}`;
    total += micros;
    add(functions, name, micros);
    add(modules, moduleOf(file, functionName), micros);
  }
  const list = (shares: ReadonlyMap<string, number>, most: number): string[] =>
    [...shares]
      .sort(([, a], [, b]) => b - a)
      .slice(0, most)
      .map(([name, micros]) => `${((100 * micros) / total).toFixed(1).padStart(5)} %  ${name}`);
  return ["by module:", ...list(modules, 20), "", "by function:", ...list(functions, functionsShown)].join(
    "\n",
  );
}

function add(shares: Map<string, number>, name: string, micros: number): void {
  shares.set(name, (shares.get(name) ?? 0) + micros);
}

/** Our module, such as `raft/host`, or the npm package that contains the file. */
function moduleOf(file: string, functionName: string): string {
  if (file === "") return functionName.startsWith("(") ? functionName : "V8";
  if (file.startsWith("node:")) return "node";
  const [first = "", second = ""] = file.split("/");
  return ["raft", "router", "bench"].includes(first) || first.startsWith("@") ? `${first}/${second}` : first;
}
