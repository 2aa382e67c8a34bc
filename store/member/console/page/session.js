// Signs the user in, and makes calls with their token.

/** @import { Responses } from "./wire.js" */
import { ask } from "./dialog.js";
import { button, element, field, named, note } from "./dom.js";
import { isRefusal, request } from "./http.js";

const NEEDS_SIGN_IN = /user name is empty|invalid auth token|revision of auth store is old/;

/** @type {Promise<unknown> | undefined} Concurrent calls share one dialog. */
let signingIn;

export const currentUser = () => sessionStorage.getItem("user") ?? "";
const currentToken = () => sessionStorage.getItem("token") ?? "";

export const account = element("div");

export function showAccount() {
  if (currentUser()) account.replaceChildren(named(currentUser()), " ", button("Sign out", signOut));
}

function signOut() {
  sessionStorage.clear();
  location.reload();
}

export async function signIn() {
  signingIn ??= askForPassword();
  await signingIn;
  signingIn = undefined;
}

function askForPassword() {
  const previous = currentUser();
  const name = element("input", { value: previous, required: true, autocomplete: "username" });
  const password = element("input", { type: "password", autocomplete: "current-password", autofocus: !!previous });
  return ask({
    title: "Sign in to detcd",
    content: [
      previous && note("Your session has ended. Sign in again to continue."),
      !isSecureContext && note("This connection has no TLS, so others on the network can read your password."),
      field("User", name),
      field("Password", password),
    ],
    action: "Sign in",
    required: true,
    async submit() {
      const body = JSON.stringify({ name: name.value, password: password.value });
      // Without a quorum, the member issues a token that opens only the view Members.
      const { token } = await request("../v3/auth/authenticate", { body, rescue: true });
      sessionStorage.setItem("token", token);
      sessionStorage.setItem("user", name.value);
      showAccount();
      if (previous && previous !== name.value) {
        // The previous user's pending edit must not resume with this user's token.
        await new Promise(() => location.reload());
      }
    },
  });
}

/**
 * Repeats `attempt` after a sign-in if the member rejects the token. A rejected request has changed nothing.
 * @type {<T>(attempt: (token: string) => Promise<T>) => Promise<T>}
 */
export async function withToken(attempt) {
  for (;;) {
    const token = currentToken();
    try {
      return await attempt(token);
    } catch (error) {
      if (!isRefusal(error, NEEDS_SIGN_IN)) throw error;
      if (token === currentToken()) await signIn();
    }
  }
}

/** @type {<M extends keyof Responses>(method: M, message?: object) => Promise<Responses[M]>} */
export function call(method, message = {}) {
  return withToken((token) => request(`../v3/${method}`, { body: JSON.stringify(message), token }));
}
