// The worker for @libsql/client, over the LIBSQL_SCHEME `http` or `ws`. Its messages are described in src/protocol.rs.
const { createInterface } = require("node:readline");
const { createClient } = require("@libsql/client/web");

const clients = process.argv.slice(2).map((address) => createClient({ url: `${process.env.LIBSQL_SCHEME}://${address}` }));

// Runs a request, and calls `mayCommit` before the call that can commit it.
async function run({ method, statements, node }, mayCommit) {
    const client = clients[node];
    const texts = statements.map(({ sql }) => sql);
    const values = (results) => results.filter((_, n) => statements[n].kind === "read").map(({ rows }) => String(rows[0]?.[0]));
    if (method === "transaction" || method === "deferred") {
        const transaction = await client.transaction(method === "deferred" ? "deferred" : "write");
        try {
            const results = [];
            for (const { sql, kind } of statements) {
                const ignore = (error) => (kind === "ignored" && error.code === "SQLITE_CONSTRAINT" ? null : Promise.reject(error));
                results.push(await transaction.execute(sql).catch(ignore));
            }
            mayCommit();
            await transaction.commit();
            return values(results);
        } finally {
            transaction.close();
        }
    }
    mayCommit();
    if (method === "statement") return values([await client.execute(texts[0])]);
    if (method === "batch") return values(await client.batch(texts, "write"));
    await client.executeMultiple(texts.join("; "));
    return [];
}

// Whether the documentation promises that a request with this error had no effect.
function hadNoEffect({ code = "", message }) {
    if (/leadership lost|unknown|partly applied/.test(message)) return false;
    return code.startsWith("SQLITE_") || ["NOT_LEADER", "LEADER_CHANGED", "STREAM_EXPIRED", "TRANSACTION_CLOSED"].includes(code);
}

async function serve(request) {
    let mayHaveCommitted = false;
    const report = await run(request, () => (mayHaveCommitted = true)).then(
        (values) => ({ outcome: "ok", values }),
        (error) => ({ outcome: !mayHaveCommitted || hadNoEffect(error) ? "failed" : "unknown", error: String(error) }),
    );
    console.log(JSON.stringify({ id: request.id, ...report }));
}

// When a batch fails, the client leaves the promises of its other statements unhandled.
process.on("unhandledRejection", (error) => console.error(`unhandled: ${error}`));
createInterface({ input: process.stdin })
    .on("line", (line) => serve(JSON.parse(line)))
    .on("close", () => process.exit());
