# Files that use what only SQLite has. Part of `run`.
#
# Each is made by sqlite3. It is imported over a database with a row, and either it is there, sound and with the same rows, or it
# is refused: then the message has to name the object, and the row still be there. What the message says to do is done, with
# sqlite3 or by an option, and what comes of it has to be taken.

foreign=$work/foreign
mkdir -p "$foreign"
base="CREATE TABLE t(id INTEGER PRIMARY KEY, email TEXT UNIQUE, n INT); CREATE INDEX tn ON t(n);
    INSERT INTO t(email, n) VALUES ('a@x', 1), ('b@x', 2), ('c@x', 3);"
foreign_sql() { timeout 60 "$program" shell --servers "$servers" --mode csv --no-headers foreign "$1"; }
foreign_import() { timeout 60 "$program" import "$@" --database foreign --replace --servers "$servers" 2>&1; }

# there NAME FILE: the cluster has what sqlite3 reads from the file, takes a row, and gives back a sound file.
there() {
    local ask file=$foreign/exported.db said
    # A text has other bytes in another encoding, and is the same. The other tables are those that are special.
    for ask in 'SELECT id, email, n FROM t ORDER BY id' 'SELECT * FROM t INDEXED BY tn ORDER BY n DESC' ${3:+"$3"}; do
        # sqlite3 puts quotation marks around whatever is not ASCII.
        if [ "$(sqlite3 -csv "$2" "$ask" | tr -d '"')" != "$(foreign_sql "$ask" | tr -d '"\r')" ]; then
            result "$1: same rows" 1 "they differ: $ask"
            return
        fi
    done
    said=$(foreign_sql "INSERT INTO t(email, n) VALUES (hex(randomblob(3000)), 9)" 2>&1) || true
    rm -f "$file"
    said+=$("$program" export foreign "$file" --servers "$servers" 2>&1) || true
    if [ "$(sqlite3 "$file" "SELECT count(*) FROM t WHERE n = 9")" = 1 ]; then result "$1: takes a row" 0; else result "$1: takes a row" 1 "$said"; fi
    sound "$1: integrity check" "$file"
}

# imported NAME [QUERY [OPTION…]]: a file that exists, and is imported as it is.
imported() {
    local name=$1 ask=${2:-}
    shift $(($# > 1 ? 2 : 1))
    if attempt "$name is imported" foreign_import "$foreign/$name.db" "$@"; then there "$name" "$foreign/$name.db" "$ask"; fi
}

# taken NAME SQL [QUERY [OPTION…]]: the same with a file that is made first.
taken() {
    sqlite3 -batch "$foreign/$1.db" "$2" >/dev/null
    imported "$1" "${@:3}"
}

# refused NAME WORDS REMEDY: a file that exists already. REMEDY makes $new of $old.
refused() {
    local old=$foreign/$1.db new=$foreign/$1-new.db said
    foreign_import "$foreign/kept.db" >/dev/null
    if said=$(foreign_import "$old"); then
        result "$1 is refused" 1 'it was imported'
        return
    fi
    case $said in
        *"$2"*) result "$1 is refused, with a reason" 0 ;;
        *) result "$1 is refused, with a reason" 1 "$said" ;;
    esac
    if [ "$(foreign_sql 'SELECT a FROM kept' | tr -d '\r')" = 42 ]; then result "$1 replaces nothing" 0; else result "$1 replaces nothing" 1; fi
    eval "$3"
    if attempt "$1 is imported once it is changed" foreign_import "$new"; then there "$1" "$new"; fi
}
without() { echo 'cp "$old" "$new"; sqlite3 "$new" "'"$1"'"'; }
make() { sqlite3 -batch "$foreign/$1.db" "$2" >/dev/null; }

make kept 'CREATE TABLE kept(a); INSERT INTO kept VALUES (42)'
blobs="CREATE TABLE big(b); WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 300) INSERT INTO big SELECT randomblob(5000) FROM c;"
taken auto-vacuum "PRAGMA auto_vacuum = FULL; $base $blobs"
taken incremental "PRAGMA auto_vacuum = INCREMENTAL; $base $blobs DELETE FROM big WHERE rowid % 2"
taken persistent-journal "PRAGMA journal_mode = PERSIST; $base"

for size in 512 1024 8192 65536; do taken "pages-of-$size" "PRAGMA page_size = $size; $base $blobs" 'SELECT sum(length(b)) FROM big'; done
taken utf-16 "PRAGMA encoding = 'UTF-16'; $base UPDATE t SET email = char(233, 66000) WHERE id = 2;"
printf '.filectrl reserve_bytes 12\nCREATE TABLE x(a); VACUUM; %s\n' "$base" | sqlite3 -batch "$foreign/reserved.db" >/dev/null
imported reserved
printf '.dbconfig legacy_file_format on\n%s CREATE INDEX down ON t(n DESC);\n' "$base" | sqlite3 -batch "$foreign/legacy.db" >/dev/null
imported legacy 'SELECT n FROM t INDEXED BY down ORDER BY n'
taken fts5 "$base CREATE VIRTUAL TABLE docs USING fts5(title, body); INSERT INTO docs VALUES ('one', 'first'), ('two', NULL);" \
    "SELECT rowid, * FROM docs('one OR two')"
taken fts4 "$base CREATE VIRTUAL TABLE words USING fts4(title); INSERT INTO words VALUES ('one');" \
    "SELECT rowid, * FROM words WHERE words MATCH 'one'"

taken rtree "$base CREATE VIRTUAL TABLE geo USING rtree(id, x, y); INSERT INTO geo VALUES (1, 2, 3);" 'SELECT id FROM geo WHERE x < 3'
imported rtree '' --without geo
make module "$base CREATE VIRTUAL TABLE pages USING dbstat;"
refused module 'virtual table pages: no such module: dbstat' "$(without 'DROP TABLE pages')"
imported module '' --without pages
taken stored "$base CREATE TABLE g(a INT, b INT AS (a * 2) STORED); INSERT INTO g VALUES (1);" 'SELECT * FROM g'
taken without-rowid "$base CREATE TABLE w(a PRIMARY KEY, b UNIQUE) WITHOUT ROWID; INSERT INTO w VALUES (2, 2), (1, 3);" 'SELECT * FROM w'
taken quoted "$base INSERT INTO t(email, n) VALUES ('lit', 4); CREATE INDEX lit ON t(n) WHERE email = \"lit\";" \
    "SELECT id FROM t INDEXED BY lit WHERE n = 4 AND email = 'lit'"
make latin1 "$base UPDATE t SET email = CAST(x'636166e9' AS TEXT) WHERE id = 2;"
refused latin1 'table t, row 2' 'sqlite3 "$old" .dump | iconv -f LATIN1 -t UTF-8 | sqlite3 "$new"'
attempt 'latin1 is imported with --lossy' foreign_import "$foreign/latin1.db" --lossy
python3 - "$foreign" "$base" <<'END'
import sqlite3, sys
for name, index in [("collation", "email COLLATE localized"), ("function", "normal(email)")]:
    file = sqlite3.connect(f"{sys.argv[1]}/{name}.db")
    file.create_collation("localized", lambda a, b: (a > b) - (a < b))
    file.create_function("normal", 1, str.lower, deterministic=True)
    file.executescript(sys.argv[2] + f"CREATE INDEX own ON t({index});")
END
refused collation 'index own' "$(without 'DROP INDEX own')"
refused function 'index own' "$(without 'DROP INDEX own')"
