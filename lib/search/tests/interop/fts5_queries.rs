//! Runs the same random definitions, changes and queries on an FTS5 table here and in SQLite.
//!
//! `FTS5_ROUNDS` multiplies the number of cases.

use fastrand::Rng;
use ferrolite_search::Direction::{Ascending, Descending};
use ferrolite_search::ValueRef::{Blob, Integer, Null, Real, Text};
use ferrolite_search::{
    Change, Constraint, OnConflict, Operator, Order, Query, Result, Support, Target, Value,
    ValueRef,
};

use crate::fts5_session::Session;
use crate::stock::Stock;

const WORDS: &[&str] = &[
    "an",
    "ant",
    "Ants",
    "bee",
    "been",
    "cat",
    "café",
    "dog",
    "running",
    "runs",
    "7",
    "日本語",
];
const COLUMNS: [&str; 5] = ["a", "b", "c", "t", "rank"];
const RANK: usize = 4;

type Rows = Vec<Vec<Value>>;

fn seeds(count: u64) -> impl Iterator<Item = Rng> {
    let rounds = std::env::var("FTS5_ROUNDS").map_or(1, |it| it.parse().unwrap());
    (0..count * rounds).map(Rng::with_seed)
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    *rng.choice(choices).unwrap()
}

fn sequence(
    rng: &mut Rng,
    most: usize,
    separator: &str,
    mut item: impl FnMut(&mut Rng) -> String,
) -> String {
    (0..rng.usize(1..=most))
        .map(|_| item(rng))
        .collect::<Vec<_>>()
        .join(separator)
}

fn document(rng: &mut Rng) -> Value {
    let word = |rng: &mut Rng| {
        pick(rng, WORDS).to_owned() + pick(rng, &[" ", " ", " ", " ", ". ", ":\n ", ".", ", "])
    };
    match rng.u8(..10) {
        0 => pick(
            rng,
            &[Null, Text(""), Integer(7), Real(7.5), Blob(b"(cat)")],
        )
        .into(),
        1 | 2 => Value::Text(sequence(rng, 40, "", word)),
        _ => Value::Text(sequence(rng, 4, "", word)),
    }
}

fn term(rng: &mut Rng) -> String {
    match rng.u8(..20) {
        0 => pick(rng, &["\"\"", "\".\"*", "absent", "b*", "a *", "日*"]).into(),
        1..4 => format!("{}*", pick(rng, WORDS)),
        _ => pick(rng, WORDS).into(),
    }
}

/// Returns a valid query.
fn expression(rng: &mut Rng, depth: u8) -> String {
    let filter = |rng: &mut Rng| {
        pick(
            rng,
            &["a:", "B : ", "{a c}:", "-a:", "-{b \"c\"}:", "-{a b c}:"],
        )
    };
    let mut nested = |rng: &mut Rng| expression(rng, depth - 1);
    match rng.u8(..if depth == 0 { 8 } else { 20 }) {
        0 => sequence(rng, 3, "+", term),
        1 => format!("^{}", sequence(rng, 2, " + ", term)),
        2 => {
            let phrases = sequence(rng, 3, " ", |rng| sequence(rng, 2, "+", term));
            format!("NEAR({phrases}{})", pick(rng, &["", ",0", ", 1", ", 4"]))
        }
        3 => format!("{}{}", filter(rng), term(rng)),
        4..8 => sequence(rng, 2, " ", term),
        8 => format!("{}({})", filter(rng), nested(rng)),
        9..11 => format!("({})", nested(rng)),
        _ => {
            let operator = pick(rng, &[" OR ", " OR ", " AND ", " NOT "]);
            sequence(rng, 3, operator, &mut nested)
        }
    }
}

/// The same table on both sides.
struct Pair<'a> {
    ours: Session,
    stock: &'a mut Stock,
    arguments: String,
}

impl<'a> Pair<'a> {
    /// Returns `None` if both sides refuse the arguments with the same message.
    fn create(stock: &'a mut Stock, arguments: &str) -> Option<Self> {
        stock.run("DROP TABLE IF EXISTS t");
        let expected = stock.query(
            &format!("CREATE VIRTUAL TABLE t USING fts5({arguments})"),
            &[],
        );
        let ours = Session::create(arguments);
        assert_eq!(
            ours.as_ref().err().map(ToString::to_string),
            expected.err(),
            "{arguments}"
        );
        Some(Self {
            ours: ours.ok()?,
            stock,
            arguments: arguments.into(),
        })
    }

    fn populated(stock: &'a mut Stock, rng: &mut Rng) -> Self {
        let choices: [&[&str]; 4] = [
            &["a, b, c", "a, b, c", "a, b UNINDEXED, c"],
            &[
                "",
                "",
                "prefix='1 3'",
                "tokenize=porter",
                "tokenize=trigram",
                "tokenize='trigram case_sensitive 1'",
            ],
            &["", "", "", "detail=column", "detail=none"],
            &[
                "",
                "",
                "",
                "columnsize=0",
                "content=''",
                "content='', columnsize=0",
                "content=source, content_rowid=id",
                "content='', contentless_delete=1, contentless_unindexed=1",
                "content='', contentless_unindexed=1",
            ],
        ];
        let mut pair = Self::create(stock, &choices.map(|it| pick(rng, it)).join(",")).unwrap();
        pair.command("pgsz", Integer(pick(rng, &[64, 4000])));
        let source = "CREATE TABLE source(id INTEGER PRIMARY KEY, a, b, c)";
        pair.stock.run("DROP TABLE IF EXISTS source");
        pair.stock.run(source);
        pair.ours.store.create_table("source", source);
        for rowid in -5..45 {
            let row = [
                Value::Integer(rowid * 2),
                document(rng),
                document(rng),
                document(rng),
            ];
            pair.stock
                .query("INSERT INTO source VALUES (?, ?, ?, ?)", &row)
                .unwrap();
            pair.insert(&row.each_ref().map(Value::as_ref), OnConflict::Fail);
            if rng.u8(..16) == 0 {
                pair.ours.commit();
            }
        }
        let rows = pair.stock.run("SELECT * FROM source");
        pair.ours.store.set_rows("source", rows).unwrap();
        pair.ours.commit();
        pair
    }

    #[track_caller]
    fn compare(&mut self, actual: Result<Rows>, sql: &str, parameters: &[ValueRef<'_>]) {
        let parameters: Vec<Value> = parameters.iter().map(|&it| it.into()).collect();
        let (actual, expected) = (
            actual.map_err(|it| it.to_string()),
            self.stock.query(sql, &parameters),
        );
        let context = format!("fts5({}): {sql} with {parameters:?}", self.arguments);
        for (actual, expected) in actual.iter().flatten().zip(expected.iter().flatten()) {
            assert_eq!(actual, expected, "{context}");
        }
        assert_eq!(
            actual.map(|it| it.len()),
            expected.map(|it| it.len()),
            "{context}"
        );
    }

    /// Inserts a rowid and values for the first columns.
    fn insert(&mut self, row: &[ValueRef<'_>], on_conflict: OnConflict) {
        let result = self.ours.insert(row[0], &row[1..], on_conflict);
        let (columns, marks) = (
            COLUMNS[..row.len() - 1].join(","),
            ",?".repeat(row.len() - 1),
        );
        let sql = format!("INSERT OR {on_conflict:?} INTO t(rowid, {columns}) VALUES (?{marks})");
        self.compare(result.map(|_| Vec::new()), &sql, row);
    }

    fn command(&mut self, name: &str, argument: ValueRef<'_>) {
        let result = self.ours.command(name, argument).map(|_| Vec::new());
        self.compare(
            result,
            "INSERT INTO t(t, rank) VALUES (?, ?)",
            &[Text(name), argument],
        );
    }

    fn select(
        &mut self,
        constraints: &[Constraint<'_>],
        order: Order,
        columns: &[usize],
        calls: &[(&str, &[ValueRef<'_>])],
    ) {
        let (mut sql, mut parameters) = ("SELECT rowid".to_owned(), Vec::new());
        sql.extend(columns.iter().map(|&it| format!(", {}", COLUMNS[it])));
        for &(name, arguments) in calls {
            sql += &format!(", {name}(t{})", ", ?".repeat(arguments.len()));
            parameters.extend(arguments);
        }
        sql += " FROM t WHERE 1";
        for constraint in constraints {
            let target = match constraint.target {
                Target::Rowid => "rowid",
                Target::Column(column) => COLUMNS[column],
            };
            sql += &format!(" AND {target} {} ?", symbol(constraint.operator));
            parameters.push(constraint.value);
        }
        sql += match order {
            Order::Rowid(Ascending) => " ORDER BY rowid",
            Order::Rowid(Descending) => " ORDER BY rowid DESC",
            Order::Rank(Ascending) => " ORDER BY rank",
            Order::Rank(Descending) => " ORDER BY rank DESC",
        };
        let cursor = self.ours.open(constraints, Some(order));
        let actual = cursor.and_then(|it| self.ours.fetch(it, columns, calls));
        self.compare(actual, &sql, &parameters);
    }

    fn compare_vocabulary(&mut self) {
        for kind in ["row", "col", "instance"] {
            let sql = format!(
                "CREATE VIRTUAL TABLE IF NOT EXISTS temp.v_{kind} USING fts5vocab(main, 't', {kind})"
            );
            self.stock.run(&sql);
            let table = self.ours.store.create_virtual_table(&sql).unwrap();
            let columns = Vec::from_iter(0..table.columns().len());
            for operator in [
                Operator::Equal,
                Operator::LessOrEqual,
                Operator::GreaterOrEqual,
            ] {
                let constraints = &[on_column(0, operator, Text("cat"))];
                let cursor = table.clone().search(
                    &self.ours.store,
                    &Query {
                        constraints,
                        order: None,
                    },
                );
                let actual = self.ours.fetch(cursor.unwrap(), &columns, &[]);
                let sql = format!(
                    "SELECT row_number() OVER (), * FROM v_{kind} WHERE term {} 'cat'",
                    symbol(operator)
                );
                self.compare(actual, &sql, &[]);
            }
        }
    }
}

fn symbol(operator: Operator) -> &'static str {
    match operator {
        Operator::Equal => "=",
        Operator::Less => "<",
        Operator::LessOrEqual => "<=",
        Operator::Greater => ">",
        Operator::GreaterOrEqual => ">=",
        Operator::Match => "MATCH",
        Operator::Like => "LIKE",
        Operator::Glob => "GLOB",
    }
}

fn on_column(column: usize, operator: Operator, value: ValueRef<'_>) -> Constraint<'_> {
    Constraint {
        target: Target::Column(column),
        operator,
        value,
    }
}

fn on_rowid(rng: &mut Rng, operator: Operator) -> Constraint<'static> {
    let unusual = [
        Null,
        Real(-2.5),
        Real(8.0),
        Real(1e30),
        Text(" 12"),
        Text("x"),
        Integer(i64::MIN),
        Integer(i64::MAX),
    ];
    Constraint {
        target: Target::Rowid,
        operator,
        value: if rng.bool() {
            Integer(rng.i64(-12..92))
        } else {
            pick(rng, &unusual)
        },
    }
}

#[test]
fn definitions_give_the_same_schema_or_error() {
    let arguments: Vec<_> = "a|b|c|A|'x y' UNINDEXED|[u]unindexed|rank|ROWID|t|d text|e f g|\"q\"=1|pre=2|prefix='1, 2 3'|prefix=''|\
        prefix='1,'|prefix=0|prefix=1000|prefix=x|tokenize=porter|t = \"'porter' ascii \"|tokenize=''|tokenize='\"ascii\"'|\
        tokenize=none|content=''|content=|c=source|content_rowid=id|contentless_delete=1|contentless_delete=2|\
        contentless_unindexed=1|columnsize=0|col=no|detail=col|detail=N|detail=''|detail=x|locale=0|locale=2|tokendata=0|\
        unknown=1|x-y|detail=\nfull".split('|').collect();
    let mut stock = Stock::current();
    for mut rng in seeds(300) {
        let list = sequence(&mut rng, 4, ", ", |rng| pick(rng, &arguments).into());
        if let Some(mut pair) = Pair::create(&mut stock, &format!("first, {list}")) {
            let shadows = pair
                .ours
                .table
                .shadows()
                .into_iter()
                .map(|it| vec![Value::Text(it.sql)]);
            pair.compare(
                Ok(shadows.collect()),
                "SELECT sql FROM sqlite_schema WHERE rootpage",
                &[],
            );
        }
    }
}

#[test]
fn malformed_queries_give_the_same_error() {
    let tokens: Vec<_> = "a|b|ant|cat|7|NEAR|NEAR(|NEAR(ant |AND|OR|NOT|(|)|)|{|}|:|a:|,|+|*|-|^|\"|\"\"|\"ant bee\"|.|\0".split('|').collect();
    let mut stock = Stock::current();
    for mut rng in seeds(3) {
        let mut pair = Pair::populated(&mut stock, &mut rng);
        let mut queries = Vec::from([97, 98].map(|n| "(".repeat(n) + "ant" + &")".repeat(n)));
        queries.extend([256, 257].map(|n| "ant".to_owned() + &" NOT bee".repeat(n)));
        for _ in 0..200 {
            queries.push(sequence(&mut rng, 6, " ", |rng| pick(rng, &tokens).into()));
            let mut query = expression(&mut rng, 1);
            query.insert_str(
                query.floor_char_boundary(rng.usize(..=query.len())),
                pick(&mut rng, &tokens),
            );
            queries.push(query);
        }
        for value in
            (queries.iter().map(|it| Text(it))).chain([Null, Integer(7), Real(7.5), Blob(b"cat")])
        {
            pair.select(
                &[on_column(3, Operator::Match, value)],
                Order::Rowid(Ascending),
                &[],
                &[],
            );
        }
    }
}

#[test]
fn queries_match_the_same_rows() {
    use Operator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    let mut stock = Stock::current();
    for ref mut rng in seeds(10) {
        let mut pair = Pair::populated(&mut stock, rng);
        for _ in 0..80 {
            let queries: Vec<_> = (0..pick(rng, &[0, 1, 1, 1, 1, 2]))
                .map(|_| expression(rng, 3))
                .collect();
            let matches = queries
                .iter()
                .map(|it| on_column(rng.usize(..12).min(3), Operator::Match, Text(it)));
            let mut constraints: Vec<_> = matches.collect();
            let bounds: &[&[_]] = &[
                &[],
                &[],
                &[Equal],
                &[Less],
                &[GreaterOrEqual],
                &[Greater, LessOrEqual],
            ];
            constraints.extend(pick(rng, bounds).iter().map(|&it| on_rowid(rng, it)));
            pair.select(
                &constraints,
                Order::Rowid(pick(rng, &[Ascending, Descending])),
                &[1],
                &[],
            );
        }
    }
}

#[test]
fn ranks_highlights_and_snippets_are_identical() {
    let mut stock = Stock::current();
    for ref mut rng in seeds(12) {
        let mut pair = Pair::populated(&mut stock, rng);
        for _ in 0..25 {
            let query = expression(rng, 2);
            let mut constraints = vec![pair.ours.matching(&query)];
            if rng.u8(..4) == 0 {
                let ranks = [
                    "BM25( 0.1, -3 ,'2')",
                    "bm25(NULL,x'32',0)",
                    "highlight(0,'<','>')",
                    "bm25(1,)",
                    "bm25(1e3)",
                    "other()",
                ];
                constraints.push(on_column(RANK, Operator::Match, Text(pick(rng, &ranks))));
            }
            let calls: [(_, &[_]); 3] = [
                ("bm25", &[Real(rng.f64()), Integer(3)]),
                (
                    "highlight",
                    &[Integer(rng.i64(-1..4)), Text("["), Text("]")],
                ),
                (
                    "snippet",
                    &[
                        Integer(rng.i64(-2..3)),
                        Text("<"),
                        Text(">"),
                        Text("…"),
                        Integer(rng.i64(0..14)),
                    ],
                ),
            ];
            // SQLite's snippet() reports corruption if a hit lies beyond the recorded size of its column.
            let lacks_sizes = pair.arguments.contains("'', columnsize=0");
            let direction = pick(rng, &[Ascending, Descending]);
            let order = pick(rng, &[Order::Rowid(direction), Order::Rank(direction)]);
            pair.select(
                &constraints,
                order,
                &[RANK],
                &calls[..3 - usize::from(lacks_sizes)],
            );
        }
    }
}

#[test]
fn patterns_keep_every_matching_row() {
    let parts = [
        "%", "*", "_", "?", "[abcd]", "[^]xyz]", "ant", "Ants", "ee", " ", "afé", "unnin", "本語",
    ];
    let (mut stock, mut narrowed) = (Stock::current(), 0);
    for ref mut rng in seeds(10) {
        let pair = Pair::populated(&mut stock, rng);
        for _ in 0..60 {
            let (operator, any) = pick(rng, &[(Operator::Like, '%'), (Operator::Glob, '*')]);
            let pattern = format!(
                "{any}{}{any}",
                sequence(rng, 3, "", |rng| pick(rng, &parts).into())
            );
            if pair.ours.table.support(Target::Column(1), operator) == Support::None
                || pair.arguments.contains("content=''")
            {
                continue;
            }
            let cursor = pair
                .ours
                .open(&[on_column(1, operator, Text(&pattern))], None)
                .unwrap();
            let rows = pair.ours.fetch(cursor, &[], &[]).unwrap();
            let expected = pair.stock.run(&format!(
                "SELECT id FROM source WHERE b {} '{pattern}'",
                symbol(operator)
            ));
            assert!(expected.iter().all(|row| rows.contains(row)), "{pattern}");
            narrowed += usize::from(!expected.is_empty() && rows.len() < 50);
        }
    }
    assert!(narrowed > 0);
}

#[test]
fn settings_accept_the_same_values() {
    let mut stock = Stock::current();
    let mut pair = Pair::create(&mut stock, "a, b, c").unwrap();
    for name in "pgsz AutoMerge crisismerge usermerge deletemerge hashsize secure-delete insttoken rank version flush delete".split(' ') {
        let numbers = [-1, 0, 1, 2, 16, 17, 31, 32, 64, 65, 101, 65_536, 65_537].map(Integer);
        for value in numbers.into_iter().chain([Null, Real(40.0), Text("40"), Text("bm25(2)")]) {
            pair.command(name, value);
            pair.compare(pair.ours.store.rows("t_config"), "SELECT * FROM t_config", &[]);
        }
    }
}

/// Updates or deletes the row `old_rowid`, or inserts another one.
fn change(pair: &mut Pair<'_>, rng: &mut Rng, old_rowid: i64) {
    let documents = [(); 3].map(|()| document(rng));
    let [a, b, c] = documents.each_ref().map(Value::as_ref);
    let on_conflict = pick(rng, &[OnConflict::Fail, OnConflict::Replace]);
    let fresh = Integer(rng.i64(1000..1 << 40));
    let rowid = match pair.arguments.contains("content") {
        true => fresh,
        false => pick(
            rng,
            &[
                fresh,
                Null,
                Integer(old_rowid - 2),
                Text("33"),
                Real(35.0),
                Text("x"),
            ],
        ),
    };
    match rng.u8(..4) {
        0 => pair.insert(&[rowid, a, b, c], on_conflict),
        1 => {
            let result = pair.ours.apply(&Change::Delete { rowid: old_rowid });
            pair.compare(
                result.map(|_| Vec::new()),
                "DELETE FROM t WHERE rowid = ?",
                &[Integer(old_rowid)],
            );
        }
        _ => {
            let [rowid, a, c] = [rowid, a, c].map(|it| rng.bool().then_some(it));
            let values = &[a, Some(b), c, None, None];
            let result = pair.ours.apply(&Change::Update {
                old_rowid,
                rowid,
                values,
                on_conflict,
            });
            let assigned = [
                ("rowid = ?", rowid),
                ("a = ?", a),
                ("b = ?", Some(b)),
                ("c = ?", c),
            ];
            let (terms, parameters): (Vec<_>, Vec<_>) =
                assigned.iter().filter_map(|it| Some((it.0, it.1?))).unzip();
            let sql = format!(
                "UPDATE OR {on_conflict:?} t SET {} WHERE rowid = {old_rowid}",
                terms.join(", ")
            );
            pair.compare(result.map(|_| Vec::new()), &sql, &parameters);
        }
    }
}

#[test]
fn changes_leave_the_same_rows_terms_and_ranks() {
    let mut stock = Stock::current();
    for ref mut rng in seeds(12) {
        let mut pair = Pair::populated(&mut stock, rng);
        pair.command("secure-delete", Integer(rng.i64(0..2)));
        pair.command("rank", Text("bm25(2.0, 0.5)"));
        for row in pair.ours.store.rows("source").unwrap().iter().take(30) {
            let row: Vec<_> = row
                .iter()
                .map(Value::as_ref)
                .chain([Text("delete")])
                .collect();
            match rng.u8(..4) == 0 || pair.arguments.contains("'', columnsize=0") {
                true => pair.insert(&row, OnConflict::Fail),
                false => change(&mut pair, rng, row[0].to_integer()),
            }
        }
        pair.command(
            pick(
                rng,
                &[
                    "flush",
                    "flush",
                    "optimize",
                    "merge",
                    "rebuild",
                    "delete-all",
                ],
            ),
            Integer(-3),
        );
        pair.command("integrity-check", Null);
        pair.ours.commit();
        pair.select(&[], Order::Rowid(Ascending), &[0, 1, 2, RANK], &[]);
        // After these changes, the index may have rows that external content lacks.
        if !(pair.arguments.contains("source") && pair.arguments.contains("detail")) {
            pair.select(
                &[pair.ours.matching("ant OR dog")],
                Order::Rank(Ascending),
                &[RANK],
                &[],
            );
        }
        pair.compare_vocabulary();
        pair.stock.load(&pair.ours.store);
        pair.stock
            .run("INSERT INTO t(t) VALUES ('integrity-check')");
    }
}
