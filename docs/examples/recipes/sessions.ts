import { json, type Keys, type Kvorum } from "kvorum";
import * as z from "zod";

interface Session {
  user: string;
  basket: string[];
}

const schema = z.object({ user: z.string(), basket: z.array(z.string()) });

/** A session expires 30 minutes after its last use. */
export class Sessions {
  readonly #keys: Keys<Session>;

  constructor(kv: Kvorum) {
    this.#keys = kv.at("sessions/", json(schema));
  }

  async begin(user: string): Promise<string> {
    const id = crypto.randomUUID();
    await this.#keys.put(id, { user, basket: [] }, { ttl: "30m" });
    return id;
  }

  async use(id: string): Promise<Session | undefined> {
    const [session] = await Promise.all([this.#keys.get(id), this.#keys.touch(id, "30m")]);
    return session?.value;
  }

  async end(id: string): Promise<void> {
    await this.#keys.delete(id);
  }
}
