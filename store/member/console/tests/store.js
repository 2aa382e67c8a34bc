// Changes and reads the store without the console.

import { execFileSync } from "node:child_process";

/** @param {string[]} words */
export const ctl = (...words) =>
  execFileSync("etcdctl", words, { encoding: "utf8", maxBuffer: 16 << 20, stdio: "pipe" });

/** @type {(key: string, value: string) => unknown} The value has one character per byte. */
export const put = (key, value) => execFileSync("etcdctl", ["put", key], { input: Buffer.from(value, "latin1") });

/** @param {string[]} operations */
export function transact(operations) {
  const operationsMax = 128;
  for (let start = 0; start < operations.length; start += operationsMax) {
    execFileSync("etcdctl", ["txn"], { input: `\n${operations.slice(start, start + operationsMax).join("\n")}\n\n\n` });
  }
}

/**
 * Returns keys and values with one character per byte.
 * @param {string} prefix
 */
export function stored(prefix) {
  /** @type {{ kvs?: { key: string, value?: string }[] }} */
  const { kvs = [] } = JSON.parse(ctl("get", prefix, "--prefix", "-w", "json"));
  return Object.fromEntries(kvs.map(({ key, value = "" }) => [atob(key), atob(value)]));
}

export const grantLease = () => ctl("lease", "grant", "7200").split(" ")[1];

export const compact = () => ctl("compaction", String(JSON.parse(ctl("get", "any", "-w", "json")).header.revision));

/** @param {number} count */
export const numbers = (count) => Array.from({ length: count }, (_, index) => String(index).padStart(4, "0"));
