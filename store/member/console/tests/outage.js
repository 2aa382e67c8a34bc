// A cluster without a quorum and with passwords.

import { open, run, see, seeRow, signIn } from "./browser.js";

await run({
  async "members show who is down and who lags"() {
    await open("members");
    await signIn("ann");
    await see("m1 cannot reach a quorum of 2 voters");
    await seeRow(/^m2 \w+ unreachable/);
    await seeRow(/^m3 \w+ unreachable/);
    await seeRow(/^m4 \w+ learner ([2-9]\d|\d{3}) entries/);
  },

  async "other views explain the outage"() {
    await open("keys");
    await see("This member has no leader");
  },
});
