/**
 * Helpers of the dashboard's tests in a browser.
 * @module
 */
import type { Locator, Page, Route } from "playwright-core";
import { until } from "./wait.ts";

/**
 * Runs `act`, whose change reaches the server while the page receives no response to it or to its retries.
 * Returns after the page has reported the unknown outcome.
 */
export async function losingResponses(page: Page, act: () => Promise<unknown>): Promise<void> {
  const lose = async (route: Route): Promise<void> => {
    if (route.request().method() === "GET") return await route.continue();
    await route.fetch();
    await route.abort("connectionreset");
  };
  await page.route("**/v1/**", lose);
  await act();
  await page.getByText("The change may have been applied").waitFor();
  await page.unrouteAll({ behavior: "wait" });
}

export async function untilFocused(element: Locator): Promise<void> {
  const focused = element.and(element.page().locator(":focus"));
  await until(`${element} has the focus`, async () => (await focused.count()) === 1);
}

/** Records the browser's own questions, and gives the response of `asked` to them. */
export class Questions {
  readonly #unexpected: string[];
  #expected: { readonly isAccepted: boolean; text?: string } | undefined;

  /** @param unexpected - receives the questions outside `asked`, which are declined */
  constructor(page: Page, unexpected: string[]) {
    this.#unexpected = unexpected;
    page.on("dialog", async (dialog) => {
      const expected = this.#expected;
      const text = dialog.message() || dialog.type();
      if (expected === undefined) this.#unexpected.push(`dialog: ${text}`);
      await (expected?.isAccepted === true ? dialog.accept() : dialog.dismiss());
      if (expected !== undefined) expected.text = text;
    });
  }

  /** @returns the question that `act` causes */
  async asked(response: "accept" | "decline", act: () => Promise<unknown>): Promise<string> {
    this.#expected = { isAccepted: response === "accept" };
    await act();
    const text = await until("the browser asks", async () => this.#expected?.text);
    this.#expected = undefined;
    return text;
  }
}
