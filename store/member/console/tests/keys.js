// The key tree, history and the editor.

import assert from "node:assert/strict";
import { buttons, click, confirm, fill, open, page, run, see, signIn } from "./browser.js";
import { compact, ctl, grantLease, numbers, stored, transact } from "./store.js";

const tree = page.getByLabel("Key tree");

await run({
  async "a key is created only once"() {
    await open("keys");
    await signIn("root");
    await see("No keys.");
    await click("New key");
    await fill("Key", "/config/größe");
    await fill("Value", "C:\\new\n日本");
    await confirm("Create");
    await see("größe", tree);
    await click("New key");
    await fill("Key", "/config/größe");
    await click("Create");
    await see("already exists");
    await fill("Key", "bad\\escape");
    await click("Create");
    await see("A backslash starts an escape");
    await confirm("Cancel");
    assert.equal(ctl("get", "", "--prefix"), "/config/größe\nC:\\new\n日本\n");
  },

  async "an edit stops at a concurrent change"() {
    ctl("put", "/config/owner", "first");
    await open("keys?key=/config/owner");
    await click("Edit");
    await fill("Value", "mine");
    ctl("put", "/config/owner", "theirs", "--lease", grantLease());
    await click("Save");
    await see("changed after you opened it");
    await see("theirs");
    await buttons("Save").dispatchEvent("click", { detail: 2 });
    assert.equal(await page.getByRole("alert").count(), 1);
    assert.deepEqual(stored("/config/owner"), { "/config/owner": "theirs" });
  },

  async "saving again overwrites the change and keeps the lease"() {
    await confirm("Save");
    assert.deepEqual(stored("/config/owner"), { "/config/owner": "mine" });
    assert.match(ctl("get", "/config/owner", "-w", "json"), /"lease":[1-9]/);
    await see("The key was created at revision");
  },

  async "a delete stops at a concurrent change"() {
    await click("Delete");
    ctl("put", "/config/owner", "newer");
    await click("Delete");
    await see("changed after you opened it");
    assert.deepEqual(stored("/config/owner"), { "/config/owner": "newer" });
    await confirm("Delete");
    await see("This key does not exist");
    assert.deepEqual(stored("/config/owner"), {});
  },

  async "an edit warns before it makes an expired key permanent"() {
    const lease = grantLease();
    ctl("put", "/config/lock", "held", "--lease", lease);
    await open("keys?key=/config/lock");
    await click("Edit");
    ctl("lease", "revoke", lease);
    await click("Save");
    await see("without a lease");
    assert.deepEqual(stored("/config/lock"), {});
    await confirm("Save");
    assert.deepEqual(stored("/config/lock"), { "/config/lock": "held" });
  },

  async "history reaches back to the compaction and restores a version"() {
    for (let version = 1; version <= 13; version++) {
      ctl("put", "/config/pool", `size: ${version}`);
      if (version === 2) compact();
    }
    await open("keys?key=/config/pool");
    await click("Older versions");
    await see("Compaction has removed");
    await click("Restore");
    await confirm("Save");
    assert.deepEqual(stored("/config/pool"), { "/config/pool": "size: 2" });
  },

  async "any bytes survive an edit, and markup stays text"() {
    const allBytes = Buffer.from(numbers(256).map(Number)).toString("hex").replace(/../g, "\\x$&");
    const values = {
      "\\xff\\x00\\\\": allBytes,
      crlf: "a\\r\\nb",
      bom: "\\xef\\xbb\\xbfa",
      "a+b &?#%20": "\\n",
      "<img src=x>": "<img src=x>",
    };
    transact(Object.entries(values).map(([key, value]) => `put "/odd/${key}" "${value}"`));
    const before = stored("/odd/");
    await open("keys?prefix=/odd/");
    for (const name of Object.keys(values)) {
      await tree.getByRole("link", { name }).click();
      await click("Edit");
      await confirm("Save");
      await see("Version 1 revision");
    }
    assert.deepEqual(stored("/odd/"), before);
    assert.equal(await page.locator("img").count(), 0);
  },

  async "the tree jumps over large folders and pages through long ones"() {
    transact(numbers(1000).map((name) => `put /many/large/${name} x`));
    transact([...numbers(130).map((name) => `put /many/long/${name} x`), "put /many/large0 x"]);
    let ranges = 0;
    page.on("request", (request) => {
      if (request.url().endsWith("/kv/range")) ranges++;
    });
    await open("keys?prefix=/many/");
    await see("large/ 1,000 keys");
    assert.equal(ranges, 3);
    await tree.getByText("long/ 130 keys").click();
    await click("More keys");
    await see("0129", tree);
    assert.deepEqual(await tree.getByRole("link").allInnerTexts(), ["large0", ...numbers(130)]);
    assert.equal(await buttons("More keys").count(), 0);
  },

  async "a page of large folders ends early"() {
    transact(numbers(21).flatMap((folder) => numbers(200).map((name) => `put /wide/${folder}/${name} x`)));
    await open("keys?prefix=/wide/");
    await click("More keys");
    await see("0020/");
    assert.deepEqual(
      await tree.locator("summary").allInnerTexts(),
      numbers(21).map((name) => `${name}/ 200 keys`),
    );
  },

  async "a search ignores case, and opens a key"() {
    ctl("put", "/wide/0020/<b>NeedleÄ", "found");
    await fill("Name contains", "<B>nEEDLEÄ");
    await click("Show");
    await see("1 match in 4,201 keys");
    await page.getByRole("link", { name: "/wide/0020/<b>NeedleÄ" }).click();
    await see("found", page.getByLabel("Selected key"));
  },

  async "a search continues after a hundred matches"() {
    await open("keys?prefix=/many/&search=long/");
    await see("100 matches in the first 1,101 keys");
    await click("Search further");
    await see("130 matches in 1,131 keys");
    const found = await page.getByLabel("Key tree").getByRole("link").allInnerTexts();
    assert.deepEqual(
      found,
      numbers(130).map((name) => `/many/long/${name}`),
    );
  },

  async "a search of an endless store pauses"() {
    await page.route("**/v3/kv/range", (route) => {
      const kvs = Array(route.request().postDataJSON().limit).fill({ key: btoa("/endless") });
      return route.fulfill({ json: { kvs } });
    });
    await open("keys?search=absent");
    await see("0 matches in the first 100,000 keys");
    await page.unrouteAll({ behavior: "wait" });
  },
});
