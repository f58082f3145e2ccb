import type { Random } from "#runtime";

const states = ["created", "paid", "packed", "shipped", "delivered", "returned"];
const letters = "eeeettaaooiinnsshhrdlcumwfgypbvk";

/**
 * An order as a shop might store it, of exactly `bytes` bytes. Field names repeat, but identifiers, numbers
 * and words are random, so it compresses less than most real documents.
 */
export function jsonDocument(random: Random, bytes: number): string {
  const hex = (): string =>
    random
      .below(2 ** 32)
      .toString(16)
      .padStart(8, "0");
  const word = (): string => {
    let text = "";
    for (let left = 3 + random.below(7); left > 0; left--) text += letters[random.below(letters.length)];
    return text;
  };
  const order = {
    id: `${hex()}-${hex()}-${hex()}-${hex()}`,
    created_at: new Date(1_700_000_000_000 + 1000 * random.below(2 ** 26)).toISOString(),
    state: states[random.below(states.length)],
    customer: { id: hex(), name: `${word()} ${word()}`, email: `${word()}@${word()}.example` },
    address: {
      street: `${word()} ${random.below(200)}`,
      city: word(),
      postal_code: `${random.below(100_000)}`,
    },
    items: Array.from({ length: 5 }, () => ({
      sku: hex(),
      title: `${word()} ${word()}`,
      quantity: 1 + random.below(4),
      price_cents: random.below(50_000),
      currency: "EUR",
    })),
  };
  let text = `${JSON.stringify(order).slice(0, -1)},"note":"`;
  while (text.length < bytes) text += `${word()} `;
  return `${text.slice(0, bytes - 2)}"}`;
}
