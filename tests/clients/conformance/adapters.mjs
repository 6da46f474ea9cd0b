// The JavaScript clients of matrix.py, which describes the protocol.
//
//     node adapters.mjs CLIENT
import { createInterface } from "node:readline";

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function ready() {
  console.log("ready");
  await lines.next();
}

/** Runs a job. `transaction` calls its argument with a function that runs a statement, and then commits. */
async function run(job, { statement, script = statement, transaction }) {
  if (job.mode !== "transaction") {
    await statement("SELECT 1");
    await ready();
    return (job.mode === "script" ? script : statement)(job.sql[0]);
  }
  await transaction(async (execute) => {
    for (const sql of job.sql) await execute(sql);
    await ready();
  });
}

async function libsql(scheme, job) {
  const { createClient } = await import("@libsql/client/web");
  const db = createClient({ url: `${scheme}://${job.node}/${job.database}/` });
  await run(job, {
    statement: (sql) => db.execute(sql),
    script: (sql) => db.executeMultiple(sql),
    async transaction(body) {
      const transaction = await db.transaction("write");
      try {
        await body((sql) => transaction.execute(sql));
        await transaction.commit();
      } finally {
        transaction.close();
      }
    },
  }).finally(() => db.close());
}

const adapters = {
  "libsql-js-http": (job) => libsql("http", job),
  "libsql-js-ws": (job) => libsql("ws", job),
  async drizzle(job) {
    const { createClient } = await import("@libsql/client/http");
    const { drizzle } = await import("drizzle-orm/libsql/http");
    const db = drizzle(createClient({ url: `http://${job.node}/${job.database}/` }));
    await run(job, {
      statement: (sql) => db.run(sql),
      transaction: (body) => db.transaction((tx) => body((sql) => tx.run(sql))),
    });
  },
  async kysely(job) {
    const { LibsqlDialect } = await import("@libsql/kysely-libsql");
    const { Kysely, sql: template } = await import("kysely");
    const db = new Kysely({ dialect: new LibsqlDialect({ url: `http://${job.node}/${job.database}/` }) });
    await run(job, {
      statement: (sql) => template.raw(sql).execute(db),
      transaction: (body) => db.transaction().execute((tx) => body((sql) => template.raw(sql).execute(tx))),
    }).finally(() => db.destroy());
  },
  async "rqlite-js"(job) {
    const { DataApiClient } = (await import("rqlite-js")).default;
    const client = new DataApiClient(`http://${job.node}/${job.database}/`);
    await ready();
    const results = await client.execute(job.sql, job.mode === "transaction" ? { transaction: true } : {});
    // This client returns the errors of statements instead of throwing them.
    if (results.hasError()) throw results.getFirstError();
  },
};

const describe = (error) => (error ? `${error.code ?? ""} ${error.message ?? error} ${describe(error.cause)}` : "");
for (let line; !(line = await lines.next()).done; ) {
  try {
    await adapters[process.argv[2]](JSON.parse(line.value));
    console.log("ok");
  } catch (error) {
    console.log(`error ${describe(error).replace(/\s+/g, " ")}`);
  }
}
