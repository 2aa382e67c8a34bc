// Members, services, leases, users and changes.

import assert from "node:assert/strict";
import { click, column, confirm, endpoint, fill, open, page, run, see, seeRow, signIn } from "./browser.js";
import { startRelay } from "./relay.js";
import { compact, ctl, grantLease, numbers, stored, transact } from "./store.js";

const lease = grantLease();

await run({
  async "members have a role, lag and latency"() {
    await open("");
    await signIn("root");
    await see("3 of 3");
    await seeRow(/^m\d \w+ leader/);
    await seeRow(/^m1 .* 0 entries this member/);
    await seeRow(/^m3 .* 0 entries [\d.]+ ms [1-9].* of 2.0 GiB .* https:\/\/127.0.0.3:2379/);
  },

  async "members work without the metrics of earlier releases"() {
    await page.route("**/console/members", async (route) => {
      const cluster = await (await route.fetch()).json();
      for (const member of cluster.members) Object.assign(member, { metrics: null, rejoins: null });
      for (const round of cluster.history.rounds) round.members = {};
      await route.fulfill({ json: cluster });
    });
    await seeRow(/^m3 \w+ (leader|follower) .* of 2.0 GiB – – https/);
    await see("Memory no data");
    await page.unrouteAll({ behavior: "wait" });
  },

  async "services appear when they register"() {
    const registration = JSON.stringify({ version: "1.2", nodes: [{ address: "10.0.0.5:80" }] });
    ctl("put", "/micro/registry/cart/cart-1", registration, "--lease", lease);
    await open("services");
    await seeRow(new RegExp(`^cart cart-1 10.0.0.5:80 1.2 ${lease}`));
    ctl("put", "/micro/registry/mail/http://a", '{"Addr":"10.0.0.6:25"}', "--lease", lease);
    ctl("put", "/micro/registry/web/b", "10.0.0.7:80");
    await seeRow(/^mail http:\/\/a 10.0.0.6:25/);
    await seeRow(/^web b 10.0.0.7:80 none/);
  },

  async "leases list their keys"() {
    await open("leases");
    await seeRow(new RegExp(`^${lease} .* 2 h /micro/registry/cart/cart-1 /micro/registry/mail`));
  },

  async "a lease pages through its keys"() {
    transact(numbers(51).map((name) => `put /micro/registry/worker/${name} x --lease=${lease}`));
    await page.getByRole("link", { name: lease }).click();
    await click("Next");
    await see("51 to 53 of 53");
    await see("worker/0050");
  },

  async "revoking a lease deletes its keys"() {
    await click("Revoke");
    await confirm("Revoke");
    await see("This lease does not exist");
    assert.deepEqual(Object.keys(stored("/micro/")), ["/micro/registry/web/b"]);
    await fill("Lease id (default: all)", "xyz");
    await click("Show");
    await see("16 hexadecimal digits");
  },

  async "root sees all users and roles"() {
    await open("users");
    await seeRow(/^ann app$/);
    await seeRow(/^app read prefix \/app\/ write prefix \/app\/flags\/ read key \/shared\/motd$/);
    await seeRow(/^root read and write all keys$/);
  },

  async "changes start after the compaction and keep the newest"() {
    await open("changes?from=yesterday");
    await see("must be a positive");
    compact();
    transact(numbers(250).map((name) => `put /burst/${name} ${name}`));
    await open("changes?prefix=/burst/&from=1");
    await see("Compaction has removed changes");
    await see("The newest 200 of 250 changes");
    assert.deepEqual(await column(3), numbers(250).slice(50).reverse());
  },

  async "services come in pages"() {
    await open("services?prefix=/burst/");
    await see("250 instances");
    await page.getByRole("link", { name: "Next page" }).click();
    await see("First page");
    assert.deepEqual(await column(1), numbers(200).slice(100));
  },

  async "changes resume after a broken connection"() {
    const relay = await startRelay(endpoint);
    await open("changes?prefix=/live/", relay.url);
    await signIn("root");
    await see("Watching");
    ctl("put", "/live/a", "before");
    await seeRow(/before/);
    relay.cut();
    await see("The member does not answer");
    ctl("put", "/live/a", "meanwhile ".repeat(50));
    ctl("put", "/other", "unwatched");
    relay.repair();
    await see("Watching");
    ctl("del", "/live/a");
    await seeRow(/delete/);
    assert.deepEqual(await column(1), ["delete", "update", "create"]);
  },
});
