// The adapters for JavaScript. Their messages are described in src/protocol.rs.
//
// An adapter opens a connection, and returns its methods. `statement` returns the first value of its result. `begin` returns
// a transaction with `step`, `commit` and `rollback`.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";

const first = (row) => row && (row[0] ?? Object.values(row)[0]);

function libsql(db) {
  return {
    statement: async (sql) => first((await db.execute(sql)).rows[0]),
    script: (sql) => db.executeMultiple(sql),
    batch: async (texts) => (await db.batch(texts, "write")).map(({ rows }) => first(rows[0])),
    async begin(isDeferred) {
      const tx = await db.transaction(isDeferred ? "deferred" : "write");
      return { step: libsql(tx).statement, commit: () => tx.commit(), rollback: () => tx.close() };
    },
    close: () => db.close(),
  };
}

const remote = async (url) => libsql((await import("@libsql/client/web")).createClient({ url }));

/** Makes a transaction of an API that takes a callback. `run` passes `step` to its argument. */
const fromCallback = (run) =>
  new Promise((begun, failed) => {
    const body = (step) =>
      new Promise((commit, abort) =>
        begun({ step, commit: () => (commit(), ended), rollback: () => (abort(new Error("rollback")), ended.catch(() => {})) }),
      );
    const ended = run(body);
    ended.catch(failed);
  });

let proxyAddress;
async function startProxy(servers) {
  const command = [process.env.SERVER_PROGRAM, "proxy", "--listen=127.0.0.1:0", `--servers=${servers}`, "--log-level=error"];
  const proxy = spawn("setpriv", ["--pdeathsig=KILL", ...command], { stdio: ["ignore", "pipe", "inherit"] });
  return String(await once(proxy.stdout, "data")).trim().split("://")[1];
}
const proxied = async (scheme, { servers, database }) => remote(`${scheme}://${await (proxyAddress ??= startProxy(servers))}/${database}/`);

const adapters = {
  "libsql-http": remote,
  "libsql-ws": (url) => remote(url.replace("http", "ws")),
  "proxy-http": (_, request) => proxied("http", request),
  "proxy-ws": (_, request) => proxied("ws", request),
  async "replica-js"(syncUrl) {
    const { createClient } = await import("@libsql/client");
    const db = createClient({ url: `file:${mkdtempSync(`${tmpdir()}/replica`)}/db`, syncUrl });
    await db.sync();
    return { ...libsql(db), refresh: () => db.sync() };
  },
  async serverless(url) {
    const db = (await import("@tursodatabase/serverless")).connect({ url: url.slice(0, -1) });
    const statement = async (sql) => first(await db.get(sql));
    return {
      statement,
      script: (sql) => db.exec(sql),
      begin: (isDeferred) => fromCallback((body) => db.transaction(() => body(statement))[isDeferred ? "deferred" : "immediate"]()),
      close: () => db.close(),
    };
  },
  async drizzle(url) {
    const { createClient } = await import("@libsql/client/http");
    const db = (await import("drizzle-orm/libsql/http")).drizzle(createClient({ url }));
    const on = (it) => async (sql) => first((await it.run(sql)).rows[0]);
    return { statement: on(db), begin: () => fromCallback((body) => db.transaction((tx) => body(on(tx)))) };
  },
  async kysely(url) {
    const { LibsqlDialect } = await import("@libsql/kysely-libsql");
    const { Kysely, sql: template } = await import("kysely");
    const db = new Kysely({ dialect: new LibsqlDialect({ url }) });
    const on = (it) => async (sql) => first((await template.raw(sql).execute(it)).rows[0]);
    return { statement: on(db), begin: () => fromCallback((body) => db.transaction().execute((tx) => body(on(tx)))), close: () => db.destroy() };
  },
  async "rqlite-js"(url) {
    const db = new (await import("rqlite-js")).default.DataApiClient(url);
    // This client returns the errors of statements instead of throwing them.
    const checked = (results) => (results.hasError() ? Promise.reject({ code: "SQLITE_", message: results.getFirstError().message }) : results.toArray());
    return {
      statement: async (sql) => first((await (sql.startsWith("SELECT") ? db.query(sql) : db.execute(sql)).then(checked))[0]),
      batch: (texts) => db.execute(texts, { transaction: true }).then(checked),
    };
  },
};

const connections = new Map();

/** Returns a value for each statement. */
async function call(request) {
  const { connection, method, statements, servers, database } = request;
  const texts = statements.map(({ sql }) => sql);
  if (!connections.has(connection)) {
    if (method === "close" || method === "rollback") return [];
    connections.set(connection, await adapters[process.argv[1]](`http://${servers[0]}/${database}/`, request));
  }
  const db = connections.get(connection);
  switch (method) {
    case "statement":
      if (statements[0].kind === "read") await db.refresh?.();
      return [await db.statement(texts[0])];
    case "shared":
      return [await db.statement(texts[0])];
    case "script":
    case "sequence":
      return [await (db.script ?? db.statement)(texts.join("; "))];
    case "batch":
      return db.batch(texts);
    case "transaction":
    case "deferred":
      db.tx = undefined;
      return [(db.tx = await db.begin(method === "deferred"))];
    case "rollback":
      return [await db.tx?.rollback()];
    case "close":
      connections.delete(connection);
      return [await db.close?.()];
    default:
      return [await db.tx[method](texts[0])];
  }
}

const describe = (error) => (error ? `${error.code ?? ""} ${error.message ?? error} ${describe(error.cause)}` : "");

/** Returns what the documentation promises for an error. */
function classify(error) {
  if (error.includes("partly applied")) return "partial";
  if (/leadership lost|unknown/.test(error)) return "unknown";
  return /SQLITE_|SQL_|NOT_LEADER|LEADER_CHANGED|not retried on another node|STREAM_EXPIRED|TRANSACTION_CLOSED/.test(error) ? "failed" : "unknown";
}

async function serve(request) {
  const report = await call(request).then(
    (values) => ({ outcome: "ok", values: values.filter((_, n) => request.statements[n]?.kind === "read").map(String) }),
    (error) => ({ outcome: classify(describe(error)), error: describe(error) }),
  );
  console.log(JSON.stringify({ connection: request.connection, ...report }));
}

// When a batch fails, @libsql/client leaves the promises of its other statements unhandled.
process.on("unhandledRejection", () => {});
createInterface({ input: process.stdin })
  .on("line", (line) => serve(JSON.parse(line)))
  .on("close", () => process.exit());
