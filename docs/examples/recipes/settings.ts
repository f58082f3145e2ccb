import { json, type Kvorum, KvorumError, type Live } from "kvorum";
import * as z from "zod";

interface Feature {
  isOn: boolean;
  /** The share of all users, from 0 to 1. */
  share: number;
}

const schema = z.object({ isOn: z.boolean(), share: z.number().min(0).max(1).default(1) });

/** Returns a map of all valid features that stays up to date. */
export async function openFeatures(kv: Kvorum, report: (error: unknown) => void): Promise<Live<Feature>> {
  // With `onInvalid`, an invalid feature is absent. Otherwise its read would throw.
  const features = await kv.at("features/", json(schema)).live({}, { onInvalid: report });
  features.onStatus((status) => {
    if (status === "reconnecting") report(new Error("the features may be outdated"));
    if (status === "closed" && KvorumError.is(features.lost.reason)) report(features.lost.reason);
  });
  return features;
}

/** Changes a feature. Concurrent changes are not lost. */
export async function rollOut(kv: Kvorum, name: string, share: number): Promise<void> {
  await kv.at("features/", json(schema)).update(name, (old) => ({ isOn: true, ...old, share }));
}
