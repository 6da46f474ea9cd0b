//! Virtual tables as dumps create them, and as PRAGMAs describe and check them.

use crate::support::play;

const INSERT: &str = "INSERT INTO sqlite_master(type,name,tbl_name,rootpage,sql)VALUES";

/// Unlike in SQLite, the setting allows nothing else, and the table exists at once.
#[test]
fn writable_schema_only_registers_virtual_tables() {
    play(&format!(
        "{INSERT}('table','f','f',0,'CREATE VIRTUAL TABLE f USING fts5(a)') => !may not be modified
        PRAGMA writable_schema = ON
        {INSERT}('table','t','t',0,'CREATE TABLE t(a)') => !may not be modified
        {INSERT}('table','f','f',1,'CREATE VIRTUAL TABLE f USING fts5(a)') => !may not be modified
        {INSERT}('table','g','g',0,'CREATE VIRTUAL TABLE f USING fts5(a)') => !may not be modified
        {INSERT}('table','f','f',0,'CREATE VIRTUAL TABLE f USING vec0(a)') => !no such module: vec0
        {INSERT}('table','f','f',0,'CREATE VIRTUAL TABLE f USING fts5(a, tokenize=icu)') => !no such tokenizer: icu
        BEGIN
        {INSERT}('table','f','f',0,'CREATE VIRTUAL TABLE f USING fts5(a)')
        ROLLBACK
        {INSERT}('table','f','f',0,'CREATE VIRTUAL TABLE f using FTS4(content=later)')
        {INSERT}('table','F','F',0,'CREATE VIRTUAL TABLE F USING fts5(a)') => !already exists
        UPDATE sqlite_schema SET sql = '' => !may not be modified
        DELETE FROM sqlite_schema => !may not be modified
        CREATE TABLE later(x, y)
        PRAGMA writable_schema = RESET
        PRAGMA writable_schema => 0
        SELECT name FROM sqlite_schema => f later
        SELECT name FROM pragma_table_info('f') => x y
        DROP TABLE f"
    ));
}

#[test]
fn pragmas_describe_virtual_tables() {
    play(
        "CREATE VIRTUAL TABLE Box USING rtree(id, x0, x1)
        CREATE VIRTUAL TABLE temp.f USING fts5(a)
        CREATE TABLE box_data(a)
        INSERT INTO box VALUES (1, 2, 3)
        SELECT name, type FROM pragma_table_list WHERE schema = 'main' ORDER BY 1 => \
            Box|virtual Box_node|shadow Box_parent|shadow Box_rowid|shadow box_data|table sqlite_schema|table
        PRAGMA table_list(BOX) => main|Box|virtual|3|0|0
        PRAGMA table_list(f_idx) => temp|f_idx|shadow|3|1|0
        PRAGMA table_info(box) => 0|id|INT|0|NULL|0 1|x0|REAL|0|NULL|0 2|x1|REAL|0|NULL|0
        SELECT cid, name, type, hidden FROM pragma_table_xinfo('f') => 0|a||0 1|f|BLOB|1 2|rank||1
        SELECT name FROM pragma_module_list WHERE name LIKE 'fts_' ORDER BY 1 => fts3 fts4 fts5
        SELECT sqlite_compileoption_used('ENABLE_FTS5'), sqlite_compileoption_used('ENABLE_RTREE') => 1|1",
    );
}

#[test]
fn integrity_check_covers_virtual_tables() {
    play(
        "CREATE VIRTUAL TABLE f USING fts5(a)
        CREATE VIRTUAL TABLE r USING rtree(id, x0, x1)
        BEGIN
        INSERT INTO f VALUES ('buffered')
        SELECT * FROM pragma_integrity_check => ok
        INSERT INTO r VALUES (1, 2, 3)
        COMMIT
        PRAGMA integrity_check => ok
        UPDATE f_content SET c0 = 'other'
        PRAGMA integrity_check => malformed inverted index for FTS5 table main.f
        PRAGMA integrity_check(r) => ok
        DELETE FROM r_rowid
        SELECT integrity_check LIKE 'In RTree main.r:%' FROM pragma_integrity_check('r') => 1
        DROP TABLE f_data
        SELECT integrity_check LIKE 'unable to validate % main.f_data' FROM pragma_integrity_check => 1 0",
    );
}
