import { json, type Kvorum, KvorumError } from "kvorum";
import * as z from "zod";

const User = z.object({ email: z.string() });

/** Sets a user's address, which no other user may have in any spelling. @returns false if it is taken */
export async function setEmail(kv: Kvorum, user: string, email: string): Promise<boolean> {
  const users = kv.collection("users", {
    codec: json(User),
    indexes: { email: { by: (record) => record.email.toLowerCase(), unique: true } },
  });
  try {
    await users.put(user, { email });
    return true;
  } catch (error) {
    if (KvorumError.is(error, "duplicate")) return false;
    throw error;
  }
}
