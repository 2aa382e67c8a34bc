// Opens the console in Chromium. Each test file takes the member's URL and a folder for screenshots as arguments.

/** @import { Locator } from "playwright-core" */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chromium } from "playwright-core";

export const [endpoint, screenshots] = process.argv.slice(2);

const browser = await chromium.launch({
  executablePath: execFileSync("which", ["chromium"], { encoding: "utf8" }).trim(),
  args: ["--disable-gpu"],
});
export const page = await browser.newPage({ ignoreHTTPSErrors: true });
page.setDefaultTimeout(120_000);

/** @type {string[]} */
const errors = [];
page.on("pageerror", (error) => errors.push(error.message));
page.on("console", (message) => {
  // This catches violations of the Content-Security-Policy. Refused requests are expected.
  if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) errors.push(message.text());
});

/** @param {Record<string, () => Promise<void>>} tests */
export async function run(tests) {
  for (const [name, test] of Object.entries(tests)) {
    try {
      await test();
      assert.deepEqual(errors, []);
    } catch (error) {
      console.error(`failed: ${name}\n`, error, errors, await page.locator("body").innerText());
      process.exitCode = 1;
      break;
    } finally {
      await page.screenshot({ path: `${screenshots}/${name.replace(/\W+/g, "-")}.png`, fullPage: true });
    }
  }
  await browser.close();
}

/** @param {string} route */
export async function open(route, origin = endpoint) {
  const [previous] = await page.locator("h1").elementHandles();
  const isSamePage = page.url().startsWith(origin);
  await page.goto(`${origin}/console/#${route}`);
  if (isSamePage) await previous.waitForElementState("hidden");
}

/** @type {(text: string | RegExp, within?: Locator) => Promise<void>} */
export const see = (text, within = page.locator("body")) =>
  within.getByText(text).filter({ visible: true }).first().waitFor();

/** @param {string} name */
export const buttons = (name) => page.getByRole("button", { name, exact: true });

/** @param {string} name If several buttons have this name, clicks the last, which is in the topmost dialog. */
export const click = (name) => buttons(name).last().click();

/** @type {(label: string, text: string) => Promise<void>} */
export const fill = (label, text) => page.getByLabel(label, { exact: true }).fill(text);

/** @param {string} action */
export async function confirm(action) {
  await click(action);
  await page.locator("dialog").waitFor({ state: "detached" });
}

/** @param {string} user */
export async function signIn(user, password = "secret") {
  await fill("User", user);
  await fill("Password", password);
  await click("Sign in");
}

/** @param {number} index */
export const column = (index) => page.locator(`td:nth-child(${index + 1})`).allInnerTexts();

/** @param {RegExp} pattern Matches the cells, joined by spaces. */
export const seeRow = (pattern) => page.getByRole("row", { name: pattern }).first().waitFor();
