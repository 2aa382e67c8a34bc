// A TCP relay whose connections a test can cut.

/** @import { AddressInfo, Socket } from "node:net" */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";

/** @param {string} target */
export async function startRelay(target) {
  const { protocol, hostname, port } = new URL(target);
  /** @type {Set<Socket>} */
  const clients = new Set();
  let isCut = false;
  const server = createServer({ noDelay: true }, (client) => {
    if (isCut) return client.destroy();
    clients.add(client);
    pipeline(client, connect(Number(port), hostname).setNoDelay(), client, () => clients.delete(client));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return {
    url: `${protocol}//127.0.0.1:${/** @type {AddressInfo} */ (server.address()).port}`,
    cut() {
      isCut = true;
      for (const client of clients) client.destroy();
    },
    repair() {
      isCut = false;
    },
  };
}
