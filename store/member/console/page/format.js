// Formats numbers.

/** @param {number} value */
export const number = (value) => value.toLocaleString("en");

/** @type {(count: number, one: string, many?: string) => string} */
export const counted = (count, one, many = `${one}s`) => `${number(count)} ${count === 1 ? one : many}`;

/** @param {number} bytes */
export function size(bytes) {
  if (bytes < 1024) return counted(bytes, "byte");
  const power = Math.floor(Math.log2(bytes) / 10);
  return `${(bytes / 1024 ** power).toFixed(1)} ${"KMGTPE"[power - 1]}iB`;
}

/** @param {number} seconds */
export function duration(seconds) {
  const parts = { d: seconds / 86400, h: (seconds / 3600) % 24, min: (seconds / 60) % 60, s: seconds % 60 };
  const used = Object.entries(parts).filter(([, count]) => count >= 1);
  return used.map(([unit, count]) => `${Math.floor(count)} ${unit}`).join(" ") || "0 s";
}

/** @param {number} seconds A clock that is ahead makes it negative. */
export const ago = (seconds) => `${duration(seconds < 60 ? Math.max(0, seconds) : seconds - (seconds % 60))} ago`;

/**
 * Writes a lease id as detcdctl does.
 * @param {string} decimal
 */
export function leaseId(decimal) {
  const hex = BigInt(decimal).toString(16);
  return hex.startsWith("-") ? `-${hex.slice(1).padStart(15, "0")}` : hex.padStart(16, "0");
}
