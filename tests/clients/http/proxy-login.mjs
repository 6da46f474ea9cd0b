// Checks that the leader authenticates the WebSockets of a proxy with TLS. HTTP_TOKEN is a valid token.
//
//     node proxy-login.mjs PROXY
import { createClient } from "@libsql/client/ws";

for (const [name, authToken, expected] of [
  ["a token", process.env.HTTP_TOKEN, /^1$/],
  ["a wrong token", "wrong", /not authorized/],
  ["no token", undefined, /not authorized/],
]) {
  const db = createClient({ url: `wss://${process.argv[2]}/default`, authToken });
  const outcome = await db.execute("SELECT 1").then((result) => result.rows[0][0], String);
  console.log(`${expected.test(outcome) ? "ok" : "not ok"} - WebSocket through a proxy, with ${name}: ${outcome}`);
  db.close();
}
