import { json, type Kvorum, type Live } from "kvorum";
import * as z from "zod";

interface Feature {
  isOn: boolean;
  /** The share of all users, from 0 to 1. */
  share: number;
}

const schema = z.object({ isOn: z.boolean(), share: z.number().min(0).max(1).default(1) });

/** Returns a map of all features that stays up to date. */
export function openFeatures(kv: Kvorum): Promise<Live<Feature>> {
  return kv.at("features/", json(schema)).live({});
}

/** Changes a feature. Concurrent changes are not lost. */
export async function rollOut(kv: Kvorum, name: string, share: number): Promise<void> {
  await kv.at("features/", json(schema)).update(name, (old) => ({ isOn: true, ...old, share }));
}
