import { devPorts } from "../../support/launcher/dev.ts";

/** @returns the flags of `kvorum dev` for a cluster on free ports, with its data in `folder` */
export async function devFlags(folder: string, nodes: number): Promise<string[]> {
  const { http, nats } = await devPorts(nodes);
  return [
    "--data",
    `${folder}/data`,
    "--nodes",
    `${nodes}`,
    "--http-port",
    `${http}`,
    "--nats-port",
    `${nats}`,
  ];
}
