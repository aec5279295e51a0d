/** A tab with the web page of a node, and the checks that the page must pass in every state. */

import assert from "node:assert/strict";
import axe from "axe-core";
import type { BrowserContext, Dialog, Locator, Page } from "playwright-core";
import { until } from "../../support/wait.ts";
import type { Node } from "../support/cluster.ts";

/** The folder for screenshots, if they are wanted. */
const SCREENSHOTS = Deno.env.get("E2E_SCREENSHOTS");
const WIDE = { width: 1_600, height: 1_000 };
const NARROW = { width: 360, height: 740 };
const PATIENCE_MS = 90_000;
/** Chromium logs each request that fails, as they must when a node is down or refuses. */
const FAILED_REQUEST = /^Failed to load resource/;

const SERIOUS_FINDINGS = `axe.run({ resultTypes: ["violations"] }).then(({ violations }) =>
  violations.filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ": " + html.slice(0, 200))))`;
const OVERFLOW = "document.documentElement.scrollWidth - innerWidth";
const NEXT_FRAMES = "new Promise((f) => requestAnimationFrame(() => requestAnimationFrame(f)))";

export class Visit {
  readonly page: Page;
  readonly origin: string;
  /** The URLs of all requests so far. */
  readonly requests: string[] = [];
  /** Errors of scripts, violations of the content security policy, and dialogs. */
  readonly #faults: string[] = [];

  #onDialog: ((dialog: Dialog) => void) | null = null;

  private constructor(page: Page, origin: string) {
    this.page = page;
    this.origin = origin;
    page.setDefaultTimeout(PATIENCE_MS);
    page.on("request", (request) => this.requests.push(request.url()));
    page.on("pageerror", (error) => this.#faults.push(error.stack ?? error.message));
    page.on("dialog", (dialog) => {
      if (this.#onDialog !== null) return this.#onDialog(dialog);
      this.#faults.push(`dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on("console", (message) => {
      const isFault = message.type() === "error" && !FAILED_REQUEST.test(message.text());
      if (isFault) this.#faults.push(message.text());
    });
  }

  static async open(browser: BrowserContext, node: Node, fragment = ""): Promise<Visit> {
    const visit = new Visit(await browser.newPage(), `http://${node.endpoint}`);
    await visit.page.setViewportSize(WIDE);
    await visit.go(fragment);
    return visit;
  }

  async go(fragment: string): Promise<void> {
    await this.page.goto(`${this.origin}/ui/${fragment}`);
  }

  button(name: string | RegExp): Locator {
    return this.page.getByRole("button", { name, exact: true });
  }

  link(name: string | RegExp): Locator {
    return this.page.getByRole("link", { name });
  }

  async text(selector = "body"): Promise<string> {
    return (await this.page.locator(selector).allTextContents()).join("\n");
  }

  /** Waits until the elements that `selector` finds have this text. */
  async sees(wanted: string | RegExp, selector = "body"): Promise<void> {
    await this.#until(wanted, selector, true);
  }

  async missing(wanted: string | RegExp, selector = "body"): Promise<void> {
    await this.#until(wanted, selector, false);
  }

  /** Does something that must open a dialog, answers it, and returns its type and message. */
  async answer(reply: "accept" | "dismiss", act: () => Promise<unknown>): Promise<string> {
    let asked: Dialog | undefined;
    this.#onDialog = (dialog) => asked = dialog;
    // The action may not end before the dialog is answered.
    const acted = act();
    acted.catch(() => {});
    await until("a dialog opens", () => asked !== undefined, PATIENCE_MS);
    this.#onDialog = null;
    const dialog = asked as Dialog;
    await dialog[reply]();
    await acted;
    return `${dialog.type()} ${dialog.message()}`.trim();
  }

  /** Checks the page as it is now: wide and light, and narrow and dark. */
  async check(name: string): Promise<void> {
    await this.page.evaluate(axe.source);
    for (const [size, colorScheme] of [[NARROW, "dark"], [WIDE, "light"]] as const) {
      await this.#show(size, colorScheme);
      const where = `${name}, ${size.width} pixels`;
      assert.deepEqual(await this.page.evaluate(SERIOUS_FINDINGS), [], where);
      assert.ok(await this.page.evaluate<number>(OVERFLOW) <= 0, `${where}: wider than the window`);
    }
    if (SCREENSHOTS !== undefined) await this.#photograph(`${SCREENSHOTS}/${name}`);
  }

  async close(): Promise<void> {
    await this.page.close();
    assert.deepEqual(this.#faults, []);
    assert.deepEqual(this.requests.filter((url) => new URL(url).origin !== this.origin), []);
  }

  async #until(wanted: string | RegExp, selector: string, isThere: boolean): Promise<void> {
    let text = "";
    await until(`${wanted} ${isThere ? "in" : "gone from"} ${selector}`, async () => {
      assert.deepEqual(this.#faults, []);
      text = await this.text(selector);
      return (typeof wanted === "string" ? text.includes(wanted) : wanted.test(text)) === isThere;
    }, PATIENCE_MS).catch((error) => {
      throw new Error(`${error.message}\nThe text is: ${text.slice(0, 2_000)}`);
    });
  }

  async #show(size: typeof WIDE, colorScheme: "light" | "dark"): Promise<void> {
    await this.page.setViewportSize(size);
    await this.page.emulateMedia({ colorScheme });
    await this.page.evaluate(NEXT_FRAMES);
  }

  async #photograph(path: string): Promise<void> {
    for (const size of [NARROW, WIDE]) {
      for (const scheme of ["dark", "light"] as const) {
        await this.#show(size, scheme);
        // Hiding the caret needs an inline style, which the page forbids.
        const options = { fullPage: true, caret: "initial" } as const;
        await this.page.screenshot({ path: `${path}-${size.width}-${scheme}.png`, ...options });
      }
    }
  }
}
