// Edits one row. The user confirms the exact statement, which changes nothing if another client has changed the same values.

const EDITABLE_BYTES = 1 << 18, TYPES = ["text", "integer", "real", "blob", "null"];

/** The type that a value gets when the user types into a NULL. */
const likelyType = ({ type }) => /int/i.test(type) ? "integer" : /real|floa|doub/i.test(type) ? "real" : /blob/i.test(type) ? "blob" : "text";

function field(column, value, at) {
  // A text field cannot hold these characters, and U+FFFD may stand for invalid UTF-8.
  const obstacle = column.isGenerated ? "generated" : value.isCut ? "too long to edit here" : value.type === "text" && /[\0\r\ufffd]/.test(value.text) && "edit it with SQL";
  const input = make("textarea", { id: `field-${at}`, rows: Math.min(6, value.text.split("\n").length), spellcheck: "false", disabled: !!obstacle, placeholder: value.type === "null" && "NULL" });
  const type = make("select", { "aria-label": `Type of ${column.name}`, disabled: !!obstacle }, TYPES.map(it => make("option", { selected: it === value.type }, it)));
  input.value = obstacle ? value.text.slice(0, 1000) : value.text;
  input.addEventListener("input", () => { if (type.value === "null") type.value = likelyType(column); });
  const label = make("label", { for: input.id }, plain(column.name), obstacle && ` (${obstacle})`);
  const edited = () => {
    if (obstacle || type.value === value.type && input.value === value.text) return null;
    try {
      return typed(type.value, input.value);
    } catch (error) {
      throw Error(`The value of ${column.name} ${error.message}.`);
    }
  };
  return { name: quoted(column.name), value, edited, elements: [label, make("p", { class: "joined" }, input, type)] };
}

actions.edit = async ({ row }) => {
  const { db, columns, rows, table: name } = table, { where } = rows[row];
  const results = columns.map(it => encoded(quoted(it.name), EDITABLE_BYTES)).join(", ");
  const [{ values }] = await rqlite(db, "query", [`SELECT ${results} FROM ${quoted(name)} WHERE ${where}`]);
  if (values.length !== 1) throw Error("The row no longer exists.");
  const fields = columns.map((column, at) => field(column, decoded(values[0][at], EDITABLE_BYTES), at));
  const edit = () => dialog("Edit row", fields.flatMap(it => it.elements), "Review", () => {
    const changed = fields.map(it => ({ ...it, now: it.edited() })).filter(it => it.now);
    if (changed.length === 0) throw Error("Nothing has changed.");
    const sql = `UPDATE ${quoted(name)}\nSET ${changed.map(it => `${it.name} = ${literal(it.now)}`).join(",\n    ")}\nWHERE ${where}${
      changed.map(it => `\n  AND ${it.name} COLLATE BINARY IS ${literal(it.value)}`).join("")}`;
    dialog("Run this statement?", [make("p", { class: "sql" }, sql)], "Save", async () => {
      const [{ rows_affected: count }] = await rqlite(db, "request", [sql]);
      if (table) loadPage();
      if (!count) throw Error("Nothing was saved: the row has changed since it was read, or a trigger has ignored the update.");
    });
    id("dialog-back").hidden = false;
    return false;
  });
  actions.back = edit;
  edit();
};
