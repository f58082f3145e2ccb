import type { Run } from "../../command.ts";
import { freePorts } from "../../machine/ports.ts";
import { benchProgram } from "./bench-program.ts";
import { supervise } from "./dev.ts";

const nodes = 3;
const shards = 8;
/** Above the ports of a dev cluster that may be running. */
const firstPort = 7501;

/** `kvorum demo` */
export const demo: Run = async ({ environment, io }) => {
  const httpPort = await freePorts(nodes + 1, firstPort);
  const options = {
    spec: {
      nodes,
      shards,
      replicas: undefined,
      partition: undefined,
      layout: { partition: "hash", shards } as const,
      httpPort,
      natsPort: httpPort + nodes,
    },
    fresh: false,
    restart: true,
    command: benchProgram("demo/main"),
    historyFlags: ["--history", "off"],
    nodeFlags: [],
    firstNodeFlags: [],
  };
  return await supervise(options, environment, io.err);
};
