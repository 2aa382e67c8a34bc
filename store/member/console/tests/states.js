// Members that are fenced or repair themselves. The session brings the cluster into the state that the third argument names.

import assert from "node:assert/strict";
import { open, page, run, see, seeRow } from "./browser.js";
import { ctl } from "./store.js";

/** @type {Record<string, Record<string, () => Promise<void>>>} */
const STATES = {
  fenced: {
    async "fenced members show the reason"() {
      await seeRow(/^m1 \w+ fenced/);
      await seeRow(/^m3 \w+ fenced/);
      await seeRow(/^m2 \w+ unreachable|^\(not started\) \w+ unreachable/);
      await see(/m1 is fenced: m3 has other data/);
      await see(/m3 is fenced: m1 has other data/);
      await see("none known");
    },
  },

  serving: {
    async "members show their memory, version and backup"() {
      await seeRow(/^m2 .* of 2.0 GiB [\d.]+ MiB [\d.]+ .iB free \d+\.\d+\.\d+ \w+/);
      await seeRow(/^m3 \w+ (leader|follower) rejoined .* ago/);
      await see(/Newest backup\d+ (s|min) ago/);
    },

    async "refused clients and their limits are listed"() {
      assert.throws(() => ctl("put", "/team/second", "2"), /limited to 1 keys/);
      await seeRow(/^127.0.0.1:\d+ m1 exceeds a client limit 1$/);
      await seeRow(/^prefix=\/team\/ 1 key, 500 requests per second m1, m2, m3 1$/);
    },

    async "plots have a line for each member"() {
      await see(/Puts per second peak (?!0$)/);
      await see(/Database in use peak [\d.]+ [KM]iB/);
      await page.locator("figure", { hasText: "Memory" }).locator("path[d*=L]").nth(2).waitFor({ state: "attached" });
    },
  },

  blocked: {
    async "repairs say what they wait for"() {
      await seeRow(/^m1 \w+ repairing damaged block/);
      await seeRow(/^m2 \w+ unreachable/);
      await seeRow(/^m3 \w+ repairing waiting/);
      await see(/m3 repairs itself: database: .* The repair needs a quorum/);
      await see("1 of 3");
    },
  },

  torn: {
    async "a member with a torn log is not unreachable"() {
      await seeRow(/^m2 \w+ repairing torn log/);
      await seeRow(/^m1 .* repaired 1 block/);
    },
  },

  copying: {
    async "a copy shows its progress"() {
      await seeRow(/^m3 \w+ repairing 2\d% of [\d.]+ [KM]iB/);
      await see(/m3 repairs itself: .* data directory is empty/);
      const done = Number(await page.getByRole("progressbar").getAttribute("value"));
      assert.ok(done > 0.2 && done < 0.4, String(done));
    },
  },

  mixed: {
    async "members of an earlier release lack only the new figures"() {
      await seeRow(/^m1 .* free \d+\.\d+\.\d+/);
      await seeRow(/^m2 \w+ (leader|follower) .* of 2.0 GiB – – http/);
    },
  },

  mixedRepair: {
    async "a member of an earlier release repairs itself"() {
      await seeRow(/^m2 \w+ unreachable/);
      await seeRow(/^m3 \w+ repairing –/);
    },
  },
};

await open("members");
await run(STATES[process.argv[4]]);
