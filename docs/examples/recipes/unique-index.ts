import { type Kvorum, text } from "kvorum";

/** Sets a user's address, which no other user may have. @returns false if the address is taken */
export function setEmail(kv: Kvorum, user: string, email: string): Promise<boolean> {
  return kv.transaction(async (tx) => {
    const emails = tx.at("email-of/", text);
    const users = tx.at("user-of/", text);
    const [old, owner] = await Promise.all([emails.get(user), users.get(email)]);
    if (owner !== null) return owner.value === user;
    if (old !== null) users.delete(old.value);
    emails.put(user, email);
    users.put(email, user);
    return true;
  });
}
