//! A grammar-based generator of random SQL for simulated clients.
//!
//! A [`Generator`] represents one client. From a seed and a [`Profile`], it produces an endless sequence of [`Step`]s.
//! A step is what a client sends without pausing: one statement, or a transaction from BEGIN to COMMIT or ROLLBACK. The
//! same seed yields the same SQL and parameters, byte for byte, because the generator uses neither a clock nor the
//! database's responses.
//!
//! Three more generators are for a single client: [`Typed`] nests many more constructs, [`Layers`] queries nested views
//! over larger tables, and [`Plans`] writes statements that need an index. The rest of this page describes
//! [`Generator`].
//!
//! # Shared names
//!
//! Generators run concurrently on one database and do not know which tables exist. Most of their statements still
//! succeed, because they share a small, fixed set of names: tables `t0` to `t5`, whose columns have fixed positions and
//! types (`c0` a key, `c1` an integer, `c2` text, `c3` a real, `c4` a blob, `c5` any type), indexes `i0` to `i9`,
//! triggers `g0` to `g5`, views `v0` to `v3`, and views `w0` to `w3` with the columns of the tables. `t6` and `c6` are
//! the temporary targets of renames. Errors such as `no such table`, `no such savepoint` and constraint violations are
//! normal. Some statements are designed to fail partway.
//!
//! # Running steps
//!
//! A runner sends the statements of a step in order. After a failure, it may continue with the next statement, or roll
//! back and skip the rest, as real clients do. A step leaves no transaction open if all its statements succeed. If one
//! fails, the runner sends ROLLBACK after the step and ignores any error from that.
//!
//! # Comparing results
//!
//! If [`Statement::ordered`] is set, the contents of the database determine the result, including the order of its
//! rows. Otherwise the rows may come in any order, but the set of rows is still determined, because LIMIT only follows
//! a total order. Neither holds for statements whose [`productions`](Statement::productions) include
//! [`Production::Random`].
//!
//! # Omissions
//!
//! The grammar omits everything that a replicated database rejects (ATTACH, VACUUM INTO, file-level settings). It also
//! omits what the engine lacks or does differently from SQLite, as listed in the README: ORDER BY on UPDATE and DELETE,
//! `||` on two blobs, and text converted from a blob that is not UTF-8 (stock SQLite then reports missing rows in an
//! index on such an expression). Triggers modify only tables with a higher number, so none fires itself. An INSERT from
//! a query adds only a few rows, so the data stays bounded.
//!
//! ```
//! use ferrolite_workloads::grammar::{Generator, Profile};
//!
//! let mut rng = fastrand::Rng::with_seed(7);
//! let profile = Profile::draw(&mut rng);
//! let mut client = Generator::new(rng, profile);
//! for _ in 0..3 {
//!     for statement in client.next_step().statements {
//!         println!("{} with {} parameters", statement.sql, statement.params.len());
//!     }
//! }
//! ```

mod builder;
mod derived;
mod dml;
mod expression;
mod failing;
mod generator;
pub mod json;
mod layers;
mod names;
mod plans;
mod production;
mod profile;
mod query;
mod schema;
mod statement;
mod typed;
mod values;

pub use generator::Generator;
pub use layers::Layers;
pub use plans::Plans;
pub use production::Production;
pub use profile::Profile;
pub use statement::{Kind, Statement, Step, Value};
pub use typed::Typed;
