// Sends requests to the member, and translates its errors into advice for the user.

const TIMEOUT_MS = 60_000;
const RESPONSE_BYTES_MAX = 128 << 20;

const EXPLANATIONS = Object.entries({
  "permission denied": "Permission denied. Ask an administrator for a role that allows this.",
  "authentication failed": "The user name or the password is wrong.",
  "no leader": "This member has no leader. See Members for the state of the cluster.",
  "not supported for learner": "This member is a learner. Open the console of a voting member.",
  "CommonName of client":
    "Your browser's certificate has a common name, which the JSON gateway refuses. Use a certificate without one.",
  "request is too large": "The value is larger than the member's --max-request-bytes allows.",
});

/** An error that the member reported. */
export class Refusal extends Error {
  /** @param {string} reason The member's text. */
  constructor(reason) {
    super(EXPLANATIONS.find(([text]) => reason.includes(text))?.[1] ?? reason);
    this.reason = reason;
  }
}

/** @type {(error: unknown, reason: RegExp) => boolean} */
export function isRefusal(error, reason) {
  return error instanceof Refusal && reason.test(error.reason);
}

/** @type {(cause: unknown) => never} */
function unreachable(cause) {
  throw new Error("The member does not answer. Check that it runs, or open another member's console.", { cause });
}

/** @typedef {{ body?: string, token?: string, rescue?: boolean, signal?: AbortSignal }} Options */

/**
 * Yields each line of the response as parsed JSON.
 * @param {string} url
 * @param {Options} options
 */
export async function* stream(url, { body, token, rescue, signal = AbortSignal.timeout(TIMEOUT_MS) }) {
  // `hasleader` makes a member without a leader return an error. Its watches would otherwise just fall silent.
  const metadata = rescue ? "grpc-metadata-detcd-accept-local-token" : "grpc-metadata-hasleader";
  const headers = { [metadata]: "true", ...(token && { authorization: token }) };
  const response = await fetch(url, { method: body ? "POST" : "GET", headers, body, signal }).catch(unreachable);
  if (!response.body || response.headers.get("content-type") !== "application/json") {
    throw new Refusal((await response.text()).trim().slice(0, 500) || `HTTP status ${response.status}`);
  }
  for await (const line of lines(response.body)) {
    const message = JSON.parse(line);
    if (message.error) throw new Refusal(message.error.message ?? message.error);
    yield message;
  }
}

/**
 * @param {string} url
 * @param {Options} options
 */
export async function request(url, options) {
  for await (const message of stream(url, options)) return message;
  throw new Error("The member sent an empty response.");
}

/** @param {ReadableStream<BufferSource>} body */
async function* lines(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let pending = "";
  try {
    for (;;) {
      const { value, done } = await reader.read().catch(unreachable);
      if (done) break;
      const parts = value.split("\n");
      parts[0] = pending + parts[0];
      pending = parts.pop() ?? "";
      yield* parts;
      if (pending.length > RESPONSE_BYTES_MAX) {
        throw new RangeError(
          `The response exceeds ${RESPONSE_BYTES_MAX >> 20} MiB. Select fewer keys, or use detcdctl.`,
        );
      }
    }
    if (pending) yield pending;
  } finally {
    // Cancelling a broken stream repeats the error that `read` has reported.
    await reader.cancel().catch(() => {});
  }
}
