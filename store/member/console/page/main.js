// Shows the view that the URL names.

import { element } from "./dom.js";
import { loaded } from "./loading.js";
import { currentRoute, link } from "./routes.js";
import { account, showAccount } from "./session.js";
import { changesView } from "./views/changes.js";
import { keysView } from "./views/keys.js";
import { leasesView } from "./views/leases.js";
import { membersView } from "./views/members.js";
import { servicesView } from "./views/services.js";
import { usersView } from "./views/users.js";

const VIEWS = {
  Members: membersView,
  Keys: keysView,
  Changes: changesView,
  Leases: leasesView,
  Services: servicesView,
  Users: usersView,
};

const tabs = Object.entries(VIEWS).map(([title, show]) => ({ title, show, anchor: link(title, title.toLowerCase()) }));
const main = element("main");
let visit = new AbortController();

function render() {
  visit.abort();
  visit = new AbortController();
  const { view, query } = currentRoute();
  const current = tabs.find(({ title }) => title.toLowerCase() === view) ?? tabs[0];
  for (const tab of tabs) tab.anchor.ariaCurrent = tab === current ? "page" : null;
  document.title = `${current.title} · detcd`;
  main.replaceChildren(
    element("h1", {}, current.title),
    loaded(() => current.show(query, visit.signal)),
  );
}

const navigation = element("nav", {}, ...tabs.map(({ anchor }) => anchor));
document.body.append(element("header", {}, element("strong", {}, "detcd"), navigation, account), main);
addEventListener("hashchange", render);
showAccount();
render();
