// Signing in, and a user who may read only some keys.

import assert from "node:assert/strict";
import { buttons, click, column, fill, open, page, run, see, seeRow, signIn } from "./browser.js";
import { ctl, grantLease, stored, transact } from "./store.js";

const writeKeys = () =>
  transact(["/app/name", "/app/flags/beta", "/shared/motd", "/shared/private"].map((key) => `put ${key} old`));

/** @param {string} value */
async function saveWithEndedSession(value) {
  await click("Edit");
  await fill("Value", value);
  await page.evaluate(() => sessionStorage.setItem("token", "expired"));
  await click("Save");
  await see("Your session has ended");
}

await run({
  async "a wrong password is refused"() {
    writeKeys();
    await open("keys?key=/app/name");
    await signIn("ann", "wrong");
    await see("The user name or the password is wrong");
  },

  async "the tree has only readable keys"() {
    await signIn("ann");
    await see("flags/ 1 key");
    await see("You may read this key, but not change it");
    const folders = await page.getByLabel("Key tree").locator("summary").allInnerTexts();
    assert.deepEqual(folders, ["/ 3 keys", "app/ 2 keys", "flags/ 1 key", "shared/ 1 key"]);
    assert.equal(await buttons("Edit").count(), 0);
  },

  async "a search finds only readable keys"() {
    await open("keys?search=/");
    await see("3 matches in 3 keys");
    const found = await page.getByLabel("Key tree").getByRole("link").allInnerTexts();
    assert.deepEqual(found, ["/app/flags/beta", "/app/name", "/shared/motd"]);
  },

  async "the store refuses other reads and writes"() {
    await open("keys?key=/shared/private");
    await see("Permission denied");
    await click("New key");
    await fill("Key", "/app/new");
    await click("Create");
    await see("Permission denied", page.getByRole("dialog"));
    await click("Cancel");
    assert.deepEqual(stored("/app/new"), {});
  },

  async "changes cover all readable ranges"() {
    await open("changes");
    await see("Watching");
    writeKeys();
    await see("3 changes");
    assert.deepEqual((await column(2)).sort(), ["/app/flags/beta", "/app/name", "/shared/motd"]);
  },

  async "leases and users of others are hidden"() {
    ctl("put", "/shared/private", "leased", "--lease", grantLease());
    await open("leases");
    await see("Listing leases needs read permission");
    await open("users");
    await seeRow(/^ann app/);
    await seeRow(/^app read/);
    assert.deepEqual(await column(0), ["ann", "app"]);
  },

  async "an edit survives the end of the session"() {
    await open("keys?key=/app/flags/beta");
    await saveWithEndedSession("kept");
    await signIn("ann");
    await see("kept", page.getByLabel("Selected key"));
    assert.deepEqual(stored("/app/flags/"), { "/app/flags/beta": "kept" });
  },

  async "an edit does not resume for another user"() {
    await saveWithEndedSession("dropped");
    await signIn("root");
    await see("shared/ 2 keys");
    assert.deepEqual(stored("/app/flags/"), { "/app/flags/beta": "kept" });
  },

  async "signing out removes the token and the data"() {
    await click("Sign out");
    await see("Sign in to detcd");
    assert.equal(await page.evaluate(() => sessionStorage.length), 0);
    assert.equal(await page.getByText("kept").count(), 0);
  },
});
