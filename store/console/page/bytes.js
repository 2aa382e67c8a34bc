// Converts between bytes and the text that users read and type.

/** @typedef {string} Bytes One character per byte, as `atob` returns them. `<` sorts them as the store does. */

const INVISIBLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;
const ESCAPED_IN_TEXT = new RegExp(`${INVISIBLE.source}|\\\\`, "gu");
const ESCAPED_IN_BINARY = /[^ -~]|\\/g;
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Returns null if the bytes are not UTF-8.
 * @param {Bytes} bytes
 */
export function decodeUtf8(bytes) {
  try {
    return decoder.decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)));
  } catch {
    return null;
  }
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
  const text = decodeUtf8(bytes);
  return text === null || INVISIBLE.test(text.replace(/[\n\t]/g, "")) ? null : text;
}

/** @param {Bytes} byte */
const hexEscape = (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;

/**
 * Writes binary data and invisible characters as `\xNN`, and a backslash as `\\`.
 * @param {Bytes} bytes
 */
export function escaped(bytes, { multiline = false } = {}) {
  const text = decodeUtf8(bytes);
  return (text ?? bytes).replace(text === null ? ESCAPED_IN_BINARY : ESCAPED_IN_TEXT, (character) => {
    if (character === "\\") return "\\\\";
    if (character === "\n" && multiline) return character;
    return text === null ? hexEscape(character) : encodeUtf8(character).replace(/./gs, hexEscape);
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
