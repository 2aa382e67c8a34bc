// Converts between bytes and the text that users read and type.

/** @typedef {string} Bytes One character per byte, as `atob` returns them. `<` sorts them as the store does. */

/** One well-formed UTF-8 sequence (RFC 3629), or else one byte that is not printable ASCII, or a backslash. */
const SPECIAL = new RegExp(
  [
    "[\xc2-\xdf][\x80-\xbf]",
    "(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]",
    "(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2}",
    "[^ -~]",
    "\\\\",
  ].join("|"),
  "g",
);
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** @param {Bytes} bytes */
export function decodeUtf8(bytes) {
  return decoder.decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)));
}

/** @param {string} text */
export function encodeUtf8(text) {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/**
 * Returns the text, or null if a text area would hide or change some of the bytes, as it does with CR.
 * @param {Bytes} bytes
 */
export function plainText(bytes) {
  try {
    const text = decodeUtf8(bytes);
    return INVISIBLE.test(text.replace(/[\n\t]/g, "")) ? null : text;
  } catch {
    return null;
  }
}

/**
 * Writes invalid UTF-8 and invisible characters as `\xNN`, and a backslash as `\\`.
 * @param {Bytes} bytes
 */
export function escaped(bytes, { multiline = false } = {}) {
  return bytes.replace(SPECIAL, (sequence) => {
    if (sequence === "\\") return "\\\\";
    if (sequence === "\n" && multiline) return sequence;
    const character = sequence.length > 1 ? plainText(sequence) : null;
    return character ?? sequence.replace(/./gs, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
  });
}

/**
 * The inverse of `escaped`.
 * @param {string} text
 */
export function unescaped(text) {
  return encodeUtf8(text).replace(/\\(\\|x[0-9a-fA-F]{2})?/g, (_, code) => {
    if (!code) throw new Error("A backslash starts an escape. Write \\\\ for a backslash, or \\xNN for a byte.");
    return code === "\\" ? code : String.fromCharCode(Number.parseInt(code.slice(1), 16));
  });
}

/**
 * Shortens a key or a value for display.
 * @param {Bytes} bytes
 */
export function excerpt(bytes, bytesMax = 256, { multiline = false } = {}) {
  const isCut = bytes.length > bytesMax;
  const start = isCut ? bytes.slice(0, bytesMax).replace(/[\xc2-\xf4][\x80-\xbf]{0,2}$/, "") : bytes;
  const text = (multiline ? plainText(start) : null) ?? escaped(start, { multiline });
  return isCut ? `${text}…` : text;
}
