// Requests to the node's HTTP APIs, with the rights of the logged-in user.

const MOST_BYTES = 64e6;
const isLeaderless = () => told != null && told.leader == null;
// Browsers resolve a path segment of dots, even if it is percent-encoded.
const isDots = database => /^\.\.?$/.test(database);
const address = (database, route) => `${BASE}${isDots(database) ? "" : `/${encodeURIComponent(database)}`}${route}`;

async function request(database, route, options) {
  const headers = { "Content-Type": "application/json", ...options.headers, ...isDots(database) && { "X-Namespace": database } };
  const response = await fetch(address(database, route), { method: "POST", ...options, headers });
  if (response.status === 401 || response.status === 403) throw Error("Permission denied for this database.");
  if (response.ok) return response;
  const text = await response.text();
  throw Error(text.startsWith("{") ? JSON.parse(text).message ?? text : text || `The node returned HTTP status ${response.status}.`);
}

/** Yields a response in parts, and stops its statement if the caller stops reading. */
async function* parts(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let part, bytes = 0; !(part = await reader.read()).done;) {
      if ((bytes += part.value.length) > MOST_BYTES) throw Error("The result is too large for a browser. Use ferrolite export or ferrolite shell.");
      yield part.value;
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}

/** Runs statements through rqlite's API, and returns their results. Integers are BigInts. */
async function rqlite(database, route, statements, signal) {
  const options = `blob_array&timeout=5s${isLeaderless() && route === "query" ? "&level=none" : ""}${statements.length > 1 ? "&transaction" : ""}`;
  let text = "";
  for await (const part of parts(await request(database, `/db/${route}?${options}`, { signal, body: JSON.stringify(statements) }))) text += part;
  const exactly = (_, value, context) => {
    if (typeof value !== "number" || !Number.isInteger(value)) return value;
    if (!context && !Number.isSafeInteger(value)) throw Error("This browser cannot read 64-bit integers exactly.");
    return /^-?\d+$/.test(context?.source ?? value) ? BigInt(context?.source ?? value) : value;
  };
  const { results = [], error = results.find(it => it.error)?.error } = JSON.parse(text, exactly);
  if (error) throw Object.assign(Error(error), { isWrite: error === "attempt to change database via query operation" });
  return results.map(result => ({ values: [], ...result }));
}

const ofResult = ({ columns, values }, mostRows) => ({ columns, rows: values.slice(0, mostRows).map(row => row.map(ofRqlite)), isCut: values.length > mostRows });

/** Runs a query through Hrana, which keeps the types of values. It changes nothing: the error for any other statement has `isWrite`. */
async function query(database, sql, mostRows, signal) {
  const throughRqlite = async () => ofResult((await rqlite(database, "query", [sql], signal))[0] ?? { values: [] }, mostRows);
  const result = isLeaderless() ? await throughRqlite() : await cursor(database, sql, mostRows, signal).catch(error => {
    // Hrana runs no scripts.
    if (!error.message.endsWith("nonempty statement tail")) throw error;
    return throughRqlite();
  });
  if (!result.columns?.length) throw Object.assign(Error("The statement returns no rows."), { isWrite: true });
  return result;
}

async function cursor(database, sql, mostRows, signal) {
  const steps = [{ stmt: { sql: "PRAGMA query_only = 1" } }, { stmt: { sql }, condition: { type: "ok", step: 0 } }];
  const response = await request(database, "/v3/cursor", { signal, body: JSON.stringify({ baton: null, batch: { steps } }) });
  const result = { columns: [], rows: [], isCut: false };
  let rest = "", baton = null, ended = 0;
  for await (const part of parts(response)) {
    const lines = part.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const entry of lines.filter(Boolean).map(line => JSON.parse(line))) {
      baton ??= entry.baton;
      if (entry.error) result.error ??= entry.error;
      else if (entry.type === "step_begin") result.columns = entry.cols.map(it => it.name ?? "");
      else if (entry.type === "step_end") ended++;
      else if (entry.type === "row" && result.rows.length >= mostRows) return { ...result, isCut: true };
      else if (entry.type === "row") result.rows.push(entry.row.map(ofHrana));
    }
  }
  if (baton) request(database, "/v3/pipeline", { body: JSON.stringify({ baton, requests: [{ type: "close" }] }) }).catch(() => {});
  const { code, message } = result.error ?? {};
  if (result.error) throw Object.assign(Error(message), { code, isWrite: code === "SQLITE_READONLY" });
  if (ended < steps.length) throw Error("The connection ended before the result did.");
  return result;
}

function download(name, href) {
  make("a", { href, download: name.replace(/[^\p{L}\p{N} ._-]/gu, "_") }).click();
}

function save(name, content) {
  const href = URL.createObjectURL(new Blob([content]));
  download(name, href);
  setTimeout(() => URL.revokeObjectURL(href), 60000);
}

/** Offers all rows of a query as a file. */
const exportButtons = (database, sql, name) => ["csv", "json"].map(format =>
  button("export", format.toUpperCase(), { "aria-label": `Download all rows as ${format.toUpperCase()}`, "data-what": JSON.stringify({ database, sql, name, format }) }));

actions.export = async ({ what }) => {
  const { database, sql, name, format } = JSON.parse(what);
  save(`${name}.${format}`, { csv, json }[format](await query(database, sql, Infinity)));
};
