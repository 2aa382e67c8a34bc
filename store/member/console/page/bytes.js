// Converts between bytes and the text that users read and type.

/** @typedef {string} Bytes One character per byte, as `atob` returns them. `<` sorts them as the store does. */

/**
 * Controls, characters without a glyph, and blanks that look like a space, such as U+2800, the empty Braille cell.
 * U+FE0F is visible after an emoji, which it colours.
 */
const INVISIBLE = /(?! |(?<=\p{Extended_Pictographic})\ufe0f)[\p{Cc}\p{Cf}\p{Z}\p{DI}\u2800\ufffc]/u;
const HIDDEN_IN_LINES = new RegExp(`(?![\\n\\t])${INVISIBLE.source}`, "gu");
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
  return text === null || text.search(HIDDEN_IN_LINES) >= 0 ? null : text;
}

const HEX_ESCAPES = Array.from({ length: 256 }, (_, byte) => `\\x${byte.toString(16).padStart(2, "0")}`);

/** @param {Bytes} byte */
const escapeByte = (byte) => HEX_ESCAPES[byte.charCodeAt(0)];

/** @type {Map<string, string>} Encoding each of a million equal characters again would take many seconds. */
const knownEscapes = new Map();

/** @param {string} character */
function escapeCharacter(character) {
  if (!knownEscapes.has(character)) knownEscapes.set(character, encodeUtf8(character).replace(/./gs, escapeByte));
  return knownEscapes.get(character) ?? "";
}

/**
 * Writes invisible characters as `\xNN`. Keeps line feeds, tabs and the escapes that the text already has.
 * @param {string} text
 */
export const revealed = (text) => text.replace(HIDDEN_IN_LINES, escapeCharacter);

/**
 * Writes binary data and invisible characters as `\xNN`, and a backslash as `\\`. A space at either end of a single
 * line is invisible, too.
 * @param {Bytes} bytes
 */
export function escaped(bytes, { multiline = false } = {}) {
  const text = decodeUtf8(bytes);
  const result = (text ?? bytes).replace(text === null ? ESCAPED_IN_BINARY : ESCAPED_IN_TEXT, (character) => {
    if (character === "\\") return "\\\\";
    if (character === "\n" && multiline) return character;
    return text === null ? escapeByte(character) : escapeCharacter(character);
  });
  return multiline ? result : result.replace(/^ | $/g, escapeByte);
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
 * Returns at most `bytesMax` bytes from the start, and does not cut a character of UTF-8.
 * @type {(bytes: Bytes, bytesMax: number) => Bytes}
 */
export function head(bytes, bytesMax) {
  return bytes.length > bytesMax ? bytes.slice(0, bytesMax).replace(/[\xc2-\xf4][\x80-\xbf]{0,2}$/, "") : bytes;
}

/**
 * Shortens a key or a value for display.
 * @param {Bytes} bytes
 */
export function excerpt(bytes, bytesMax = 256, { multiline = false } = {}) {
  const start = head(bytes, bytesMax);
  const text = (multiline ? plainText(start) : null) ?? escaped(start, { multiline });
  return bytes.length > bytesMax ? `${text}…` : text;
}

/**
 * Shortens and escapes a name or a URL, so that it can stand in a line of other text.
 * @param {string} name
 */
export const nameExcerpt = (name) => excerpt(encodeUtf8(name));
