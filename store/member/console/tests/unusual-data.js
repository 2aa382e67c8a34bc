// Invisible characters, long keys and names, and large values.

/** @import { Locator } from "playwright-core" */
import assert from "node:assert/strict";
import { click, confirm, fill, open, page, run, see, signIn } from "./browser.js";
import { ctl, grantLease, put, stored } from "./store.js";

/** DEL, a C1 control, bidirectional marks, characters without width, blanks, a variation selector and a tag. */
const HIDDEN = [..."\x7f\x9b\u202e\u2066\u061c\u200b\xad\u034f\u2028\xa0\u3164\u2800\ufe0f\u{e0041}"];
const RAW = `a${HIDDEN.join("")}z`;
const SHOWN = `a${Buffer.from(HIDDEN.join("")).toString("hex").replace(/../g, "\\x$&")}z`;
const LONG = "W".repeat(5000);
/** Every byte occurs, and no part of the editor equals its neighbour. */
const BINARY = Buffer.from(Array.from({ length: 1_400_000 }, (_, index) => (index % 257) % 256)).toString("latin1");

const lease = grantLease();
const editor = page.getByLabel("Value", { exact: true });

async function seeOnlyEscapes() {
  const inputs = await Promise.all((await page.locator("input, textarea").all()).map((input) => input.inputValue()));
  const text = (await page.locator("body").textContent()) + inputs.join();
  assert.deepEqual(
    HIDDEN.filter((character) => text.includes(character)),
    [],
  );
}

/** @param {Locator} locator */
async function seeWithoutScrolling(locator) {
  await locator.waitFor();
  const [box, screen] = [await locator.boundingBox(), page.viewportSize()];
  assert.ok(box && screen);
  assert.ok(box.x + box.width <= screen.width && box.y + box.height <= screen.height, JSON.stringify(box));
}

/** @type {(key: string, value: string) => void} A failed `assert.equal` would print megabytes. */
const expectStored = (key, value) => assert.ok(stored(key)[key] === value, `${key} has another value`);

/** @param {number} index */
const choosePart = (index) => page.getByLabel("Part", { exact: true }).selectOption({ index });

await run({
  async "names of users and roles are escaped"() {
    for (const name of [RAW, "ann ", "two\nlines", "\\x7f"]) ctl("user", "add", `${name}:secret`);
    ctl("role", "add", RAW);
    ctl("role", "grant-permission", RAW, "read", RAW);
    for (const role of [RAW, "root"]) ctl("user", "grant-role", RAW, role);
    await open("users");
    await signIn(RAW);
    for (const text of [`${SHOWN}, root`, `read key ${SHOWN}`, "ann\\x20", "two\\x0alines", "\\\\x7f"]) await see(text);
    await see(SHOWN, page.locator("header"));
    await seeOnlyEscapes();
  },

  async "keys, values and parameters are escaped in every view"() {
    const key = `/hidden/${RAW}/${RAW}`;
    ctl("put", key, JSON.stringify({ address: RAW, version: RAW }), "--lease", lease);
    const revision = JSON.parse(ctl("get", key, "-w", "json")).header.revision;
    const encoded = encodeURIComponent(key);
    const routes = [`changes?prefix=${encoded}&from=${revision}`, "services?prefix=/hidden/", `leases?id=${lease}`];
    for (const route of [...routes, `keys?prefix=${encoded}&key=${encoded}`]) {
      await open(route);
      await see(SHOWN, page.locator("main"));
      await seeOnlyEscapes();
    }
    for (const action of ["Edit", "Delete", "New key"]) {
      await click(action);
      await seeOnlyEscapes();
      await confirm("Cancel");
    }
  },

  async "names of members and errors are escaped"() {
    await page.route("**/console/members", async (route) => {
      const cluster = await (await route.fetch()).json();
      for (const member of cluster.members) Object.assign(member, { name: RAW + LONG, client_urls: [RAW] });
      await route.fulfill({ json: cluster });
    });
    await open("members");
    await seeWithoutScrolling(page.getByRole("columnheader", { name: "Client URLs" }));
    await seeOnlyEscapes();
    await page.route("**/console/members", (route) => route.fulfill({ json: { error: RAW } }));
    await see(SHOWN, page.getByRole("alert"));
    await page.unrouteAll({ behavior: "wait" });
  },

  async "visible text is not escaped"() {
    const text = "größe 日本 שלום ❤\ufe0f a\\b\n\tc ";
    ctl("put", "/visible", text);
    await open("keys?key=/visible");
    assert.equal(await page.locator("pre").textContent(), text);
  },

  async "a long name leaves room for the other columns"() {
    ctl("put", `/long/${LONG}/${LONG}`, JSON.stringify({ address: "10.0.0.5:80", version: LONG }), "--lease", lease);
    await open("services?prefix=/long/");
    await seeWithoutScrolling(page.getByRole("link", { name: lease }));
    ctl("user", "add", `${LONG}:secret`);
    await open("users");
    await seeWithoutScrolling(page.getByRole("columnheader", { name: "Roles" }));
  },

  async "a long key leaves room for its value"() {
    for (const key of [`/longer/${"\x7f".repeat(5000)}`, `/longer/${LONG}`]) {
      const { revision } = JSON.parse(ctl("put", key, "its value", "-w", "json")).header;
      await open(`changes?prefix=/longer/&from=${revision}`);
      await seeWithoutScrolling(page.getByText("its value"));
      await open(`keys?prefix=/longer/&key=${encodeURIComponent(key)}`);
      await seeWithoutScrolling(page.getByText("its value"));
    }
    assert.equal(await page.locator("h2").textContent(), `/longer/${LONG}`);
  },

  async "a large binary value is edited in parts"() {
    put("/large/binary", BINARY);
    await open("keys?prefix=/large/&key=/large/binary");
    await click("Edit");
    // The length of the text decides how long a keystroke takes.
    assert.ok((await editor.inputValue()).length <= 64 << 10);
    await editor.press("Control+Home");
    await editor.pressSequentially("first\\!");
    await choosePart(1);
    await see("A backslash starts an escape");
    await editor.press("Backspace");
    await editor.pressSequentially("xff");
    await choosePart(85);
    await editor.press("Control+End");
    await editor.pressSequentially("last");
  },

  async "all parts are saved together"() {
    await confirm("Save");
    expectStored("/large/binary", `first\xff${BINARY}last`);
  },

  async "parts do not cut characters, and can be cleared"() {
    const text = Buffer.from("日本語".repeat(50_000)).toString("latin1");
    put("/large/text", text);
    await open("keys?prefix=/large/&key=/large/text");
    await click("Edit");
    await choosePart(1);
    assert.match(await editor.inputValue(), /^[日本語]+$/);
    await confirm("Save");
    expectStored("/large/text", text);
    await see("Version 1 revision");
    await click("Edit");
    await click("Clear all parts");
    await fill("Value", "small");
    await confirm("Save");
    expectStored("/large/text", "small");
  },

  async "a large value can be shown whole"() {
    put("/large/zeros", `${"\0".repeat(1_400_000)}end`);
    await open("keys?prefix=/large/&key=/large/zeros");
    await click("Show all 1.3 MiB");
    await page.locator(".piece").first().waitFor();
    assert.ok((await page.locator("pre").textContent()) === `${"\\x00".repeat(1_400_000)}end`);
  },
});
