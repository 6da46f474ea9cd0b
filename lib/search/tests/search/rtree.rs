//! R*Tree: statement rollbacks, open cursors, bounded buffers and damaged data.

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_search::memory::MemoryStore;
use ferrolite_search::{
    Change, Constraint, Cursor, Error, OnConflict, Operator, Query, Result, Slicing, Table, Target,
    Value, ValueRef, Writer,
};

struct Fixture {
    store: MemoryStore,
    table: Arc<dyn Table>,
    writer: Box<dyn Writer>,
}

impl Fixture {
    /// Creates a table with the smallest nodes, and the rowids `0..rows`.
    fn new(rows: i64) -> Self {
        let mut store = MemoryStore::default();
        let table = store
            .create_virtual_table("CREATE VIRTUAL TABLE t USING rtree(id, x0, x1, y0, y1, +note)")
            .unwrap();
        table.initialize(&store, 512).unwrap();
        let writer = Arc::clone(&table).writer().unwrap();
        let mut fixture = Self {
            store,
            table,
            writer,
        };
        (0..rows).for_each(|id| fixture.put(id, id).unwrap());
        fixture.flush().unwrap();
        fixture
    }

    /// Inserts or replaces a row whose box and note derive from `seed`.
    fn put(&mut self, id: i64, seed: i64) -> Result {
        let (x, y) = (seed * 7919 % 1009, seed * seed % 997);
        self.insert(&[id, x, x + 5, y, y + 5, seed].map(ValueRef::Integer))
    }

    fn insert(&mut self, values: &[ValueRef<'_>]) -> Result {
        let change = Change::Insert {
            rowid: ValueRef::Null,
            values,
            on_conflict: OnConflict::Replace,
            slicing: Slicing::Whole,
        };
        self.writer.apply(&self.store, &change).map(drop)
    }

    fn delete(&mut self, rowid: i64) -> Result {
        self.writer
            .apply(&self.store, &Change::Delete { rowid })
            .map(drop)
    }

    fn flush(&mut self) -> Result {
        self.writer.flush(&self.store)
    }

    fn search(&self, constraints: &[Constraint<'_>]) -> Result<Box<dyn Cursor>> {
        Arc::clone(&self.table).search(
            &self.store,
            &Query {
                constraints,
                order: None,
            },
        )
    }

    fn notes(&self) -> Result<BTreeMap<i64, i64>> {
        let (mut cursor, mut notes) = (self.search(&[])?, BTreeMap::new());
        while let Some(id) = cursor.next(&self.store)? {
            notes.insert(id, cursor.column(&self.store, 5)?.as_ref().to_integer());
        }
        Ok(notes)
    }

    fn edit_root(&mut self, edit: impl FnOnce(&mut Vec<u8>)) {
        let mut rows = self.store.rows("t_node").unwrap();
        let Value::Blob(root) = &mut rows[0][1] else {
            panic!()
        };
        edit(root);
        self.store.set_rows("t_node", rows).unwrap();
        self.writer = Arc::clone(&self.table).writer().unwrap();
    }
}

fn constraint(column: usize, operator: Operator, value: i64) -> Constraint<'static> {
    Constraint {
        target: Target::Column(column),
        operator,
        value: ValueRef::Integer(value),
    }
}

#[test]
fn a_failed_statement_keeps_the_changes_of_earlier_statements() {
    let (mut fixture, mut rng, mut model) = (Fixture::new(0), Rng::with_seed(1), BTreeMap::new());
    for statement in 1..=400 {
        fixture.writer.begin_statement();
        let (snapshot, mut changed) = (fixture.store.clone(), model.clone());
        // A third of the statements are interrupted at an arbitrary point, also within a split or a flush.
        let limit = (rng.u8(..3) == 0).then(|| fixture.store.work.get() + rng.usize(..4000));
        fixture.store.work_limit.set(limit);
        let result = (0..rng.u8(..40)).try_for_each(|_| {
            let (id, seed) = (rng.i64(0..700), rng.i64(0..100_000));
            match rng.u8(..40) {
                0 => fixture.flush(),
                1..15 => fixture.delete(id).map(|()| _ = changed.remove(&id)),
                _ => fixture.put(id, seed).map(|()| _ = changed.insert(id, seed)),
            }
        });
        fixture.store.work_limit.set(None);
        match result {
            Ok(()) => model = changed,
            Err(error) => {
                assert!(matches!(error, Error::Store(_)), "{error}");
                fixture.store.restore(&snapshot);
                fixture.writer.rollback_statement();
            }
        }
        if statement % 20 == 0 {
            fixture.flush().unwrap();
            assert_eq!(fixture.notes().unwrap(), model);
            assert_eq!(fixture.table.check(&fixture.store).unwrap(), [""; 0]);
        }
    }
    model.keys().for_each(|&id| fixture.delete(id).unwrap());
    fixture.flush().unwrap();
    assert_eq!(fixture.store.rows("t_node").unwrap().len(), 1);
}

#[test]
fn an_open_cursor_returns_each_surviving_row_once() {
    let (mut fixture, mut rng) = (Fixture::new(600), Rng::with_seed(2));
    let mut unseen = fixture.notes().unwrap();
    let mut cursor = fixture.search(&[]).unwrap();
    while let Some(id) = cursor.next(&fixture.store).unwrap() {
        let note = unseen.remove(&id).expect("a repeated or deleted row");
        assert_eq!(
            cursor.column(&fixture.store, 5).unwrap(),
            Value::Integer(note)
        );
        if unseen.len() < 500 {
            let (deleted, moved, seed) = (rng.i64(0..200), rng.i64(200..600), rng.i64(0..9999));
            fixture.delete(deleted).unwrap();
            unseen.remove(&deleted);
            fixture.put(moved, seed).unwrap();
            unseen.entry(moved).and_modify(|it| *it = seed);
            fixture.flush().unwrap();
        }
    }
    assert!(unseen.is_empty());
}

#[test]
fn a_small_window_reads_few_nodes() {
    let fixture = Fixture::new(4000);
    let work = |constraints: &[Constraint<'_>]| {
        fixture.store.work.set(0);
        let mut cursor = fixture.search(constraints).unwrap();
        while cursor.next(&fixture.store).unwrap().is_some() {}
        fixture.store.work.get()
    };
    let window = [1, 3].map(|it| {
        [
            constraint(it, Operator::Less, 520),
            constraint(it + 1, Operator::Greater, 500),
        ]
    });
    assert!(work(window.as_flattened()) * 25 < work(&[]));
}

#[test]
fn large_auxiliary_values_are_not_buffered_without_limit() {
    let (mut fixture, note) = (Fixture::new(0), vec![0; 1 << 20]);
    let mut values = [ValueRef::Null; 6];
    values[5] = ValueRef::Blob(&note);
    (0..10).for_each(|_| fixture.insert(&values).unwrap());
    assert!(fixture.store.rows("t_rowid").unwrap().len() >= 7);
}

#[test]
fn rowids_are_assigned_after_the_largest_is_used() {
    let mut fixture = Fixture::new(5);
    fixture
        .insert(&[i64::MAX, 0, 0, 0, 0, 0].map(ValueRef::Integer))
        .unwrap();
    (0..20).for_each(|_| fixture.insert(&[ValueRef::Null; 6]).unwrap());
    fixture.flush().unwrap();
    assert_eq!(fixture.notes().unwrap().len(), 26);
}

#[test]
fn geometry_extensions_are_refused_by_name() {
    let mut fixture = Fixture::new(0);
    let error = fixture
        .search(&[constraint(0, Operator::Match, 1)])
        .err()
        .unwrap();
    assert!(error.to_string().contains("geometry callbacks"));
    let error = fixture
        .store
        .create_virtual_table("CREATE VIRTUAL TABLE g USING geopoly(a)");
    assert!(error.unwrap_err().to_string().contains("geopoly"));
}

#[test]
fn structural_damage_is_corruption() {
    let edits: [fn(&mut Vec<u8>); 6] = [
        |root| root[1] = 41,
        |root| root[2] = 1,
        |root| root.truncate(3),
        |root| root.push(0),
        |root| root[4..12].copy_from_slice(&1_i64.to_be_bytes()),
        |root| root.copy_within(4..12, 28),
    ];
    for edit in edits {
        let mut fixture = Fixture::new(100);
        fixture.edit_root(edit);
        assert!(matches!(fixture.notes(), Err(Error::Corrupt)));
        assert!(
            !fixture
                .table
                .check(&fixture.store)
                .is_ok_and(|it| it.is_empty())
        );
        assert!(matches!(
            (0..100).try_for_each(|id| fixture.delete(id)),
            Err(Error::Corrupt)
        ));
    }
}

#[test]
fn random_damage_causes_no_panic_and_no_endless_loop() {
    let mut fixture = Fixture::new(300);
    let (intact, mut detected) = (fixture.store.clone(), 0);
    for seed in 0..200 {
        let mut rng = Rng::with_seed(seed);
        fixture.store.restore(&intact);
        fixture.writer = Arc::clone(&fixture.table).writer().unwrap();
        for _ in 0..rng.u8(1..5) {
            let name = rng
                .choice(["t_node", "t_node", "t_parent", "t_rowid"])
                .unwrap();
            let mut rows = fixture.store.rows(name).unwrap();
            let row = if rng.bool() {
                0
            } else {
                rng.usize(..rows.len())
            };
            match (&mut rows[row][1], rng.u8(..8)) {
                (_, 0) => _ = rows.remove(row),
                (Value::Blob(node), 1..5) => {
                    node[rng.choice([1, 3, 11, 35]).unwrap()] =
                        rng.choice([0, 1, 2, 3, 18]).unwrap()
                }
                (Value::Blob(node), 5..7) => node[rng.usize(..100)..][..2].fill(0xff),
                (value, _) => *value = Value::Integer(rng.i64(0..30)),
            }
            fixture.store.set_rows(name, rows).unwrap();
        }
        fixture
            .store
            .work_limit
            .set(Some(fixture.store.work.get() + 1_000_000));
        let read = fixture.notes().map(drop);
        let checked = fixture.table.check(&fixture.store).map(drop);
        let written = (0..300).try_for_each(|id| match seed % 2 {
            0 => fixture.delete(id),
            _ => fixture.put(id + 300, id),
        });
        for error in [read, checked, written.and_then(|()| fixture.flush())]
            .into_iter()
            .filter_map(Result::err)
        {
            assert!(matches!(error, Error::Corrupt), "seed {seed}: {error}");
            detected += 1;
        }
    }
    assert!(detected > 100, "{detected}");
}
