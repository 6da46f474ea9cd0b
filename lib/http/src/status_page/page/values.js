// SQL values, and their forms in the page, in SQL, in CSV and in JSON. A value is `{ type, text }`: a number keeps its digits, and a blob
// is in hexadecimal. `isCut` marks the start of a longer one.

const NULL = { type: "null", text: "" };
const hex = bytes => Array.from(bytes, byte => byte.toString(16).padStart(2, "0")).join("");
const unhex = digits => Uint8Array.from(digits.match(/../g) ?? [], pair => parseInt(pair, 16));
const quoted = name => `"${name.replaceAll('"', '""')}"`;
const isNumber = value => value.type === "integer" || value.type === "real";

function real(number) {
  const text = Number.isFinite(number) ? String(number) : number > 0 ? "9e999" : "-9e999";
  return { type: "real", text: /[.e]/.test(text) ? text : `${text}.0` };
}

function literal({ type, text }) {
  if (type === "text") return text.split("\0").map(part => `'${part.replaceAll("'", "''")}'`).join(" || char(0) || ");
  return type === "null" ? "NULL" : type === "blob" ? `x'${text}'` : text;
}

/** Checks what a user has typed for a value of this type. */
function typed(type, input) {
  const text = type === "text" ? input : input.trim();
  if (type === "integer" && !(/^[-+]?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text))) throw Error("is not a 64-bit integer");
  if (type === "real" && !/^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i.test(text)) throw Error("is not a number");
  if (type === "blob" && !/^([0-9a-f]{2})*$/i.test(text)) throw Error("is not pairs of hexadecimal digits");
  return type === "null" ? NULL : type === "real" ? real(Number(text)) : { type, text: type === "integer" ? String(BigInt(text)) : text };
}

/** An expression that gives a column as text, because rqlite's API converts dates, booleans and blobs. `decoded` reverses it. */
function encoded(column, mostBytes) {
  const bytes = `hex(${mostBytes ? `substr(CAST(${column} AS BLOB), 1, ${mostBytes + 1})` : column})`;
  return `typeof(${column}) || ':' || CASE WHEN typeof(${column}) IN ('text', 'blob') THEN ${bytes} ELSE quote(${column}) END`;
}

function decoded(cell, mostBytes) {
  const [type, digits] = cell.split(":"), isCut = digits.length > 2 * mostBytes;
  if (type === "text") return { type, isCut, text: new TextDecoder("utf-8", { ignoreBOM: true }).decode(unhex(digits), { stream: isCut }) };
  return type === "null" ? NULL : type === "real" ? real(Number(digits.replace("Inf", "9e999"))) : { type, isCut, text: digits.toLowerCase() };
}

function ofHrana({ type, value, base64 }) {
  if (type === "blob") return { type, text: hex(Array.from(atob(base64), it => it.charCodeAt(0))) };
  return type === "null" ? NULL : type === "float" ? real(Number(value ?? Infinity)) : { type, text: value };
}

function ofRqlite(value) {
  if (Array.isArray(value)) return { type: "blob", text: hex(value) };
  if (typeof value === "string") return { type: "text", text: value };
  return value === null ? NULL : typeof value === "number" ? real(value) : { type: "integer", text: String(BigInt(value)) };
}

function cell(value) {
  if (value.type === "null") return make("td", { class: "none" }, "NULL");
  if (value.type === "blob") return make("td", {}, `x'${value.text.slice(0, 128)}${value.isCut || value.text.length > 128 ? "…" : ""}'`);
  const { text, isCut } = value;
  return make("td", { class: isNumber(value) && "number", title: text.length > 40 && text.slice(0, 5000) },
    text === "" ? "" : plain(text.slice(0, 1000)), (isCut || text.length > 1000) && "…");
}

const grid = (label, heads, rows) => make("div", { class: "scroll", tabindex: "0", role: "region", "aria-label": label },
  make("table", {}, make("thead", {}, make("tr", {}, heads)), make("tbody", {}, rows)));

/** A spreadsheet would run text that begins like a formula, so that gets an apostrophe. NULL is an empty field without quotes. */
function csv({ columns, rows }) {
  const text = it => `"${/^[\t\r]|^[\s\p{Cc}]*[-=+@＝＋－＠]/u.test(it) ? "'" : ""}${it.replaceAll('"', '""')}"`;
  const field = value => value.type === "text" ? text(value.text) : value.type === "blob" ? literal(value) : value.text;
  return `\ufeff${[columns.map(text), ...rows.map(row => row.map(field))].map(line => `${line.join(",")}\r\n`).join("")}`;
}

function json({ columns, rows }) {
  const names = [];
  for (const column of columns) {
    let name = column;
    for (let number = 2; names.includes(name); number++) name = `${column}_${number}`;
    names.push(name);
  }
  const text = value => value.type === "null" ? "null" : isNumber(value) ? value.text : JSON.stringify(value.type === "blob" ? literal(value) : value.text);
  return `[${rows.map(row => `\n{${row.map((value, at) => `${JSON.stringify(names[at])}:${text(value)}`).join(",")}}`).join(",")}\n]\n`;
}
