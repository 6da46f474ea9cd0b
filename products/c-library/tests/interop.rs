//! Tests of the installed library from C programs. They require C and C++ compilers, binutils, pkg-config and valgrind.
#![allow(clippy::unwrap_used, clippy::expect_used, missing_docs)]

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::SystemTime;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The timeout for a test program. No test waits for time to pass, so a program that reaches it is hung.
const TIMEOUT_SECONDS: &str = "300";
/// The linker arguments for the shared and the static library.
const SHARED: &[&str] = &["-ldqlite"];
const STATIC: &[&str] = &["-l:libdqlite.a", "-lm"];

/// An installed library and a scratch directory for a program.
struct Fixture {
    prefix: PathBuf,
    scratch: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        Self {
            prefix: installed(),
            scratch: tempfile::tempdir().unwrap(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn directory(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        fs::create_dir(&path).unwrap();
        path
    }

    fn compile(&self, sources: &[PathBuf], libraries: &[&str]) -> PathBuf {
        let program = self.path("program");
        let compiled = Command::new("cc")
            .args(["-std=gnu11", "-O1", "-g", "-Wall", "-Wextra", "-Werror"])
            .arg("-I")
            .arg(self.prefix.join("include"))
            .args(sources)
            .arg("-o")
            .arg(&program)
            .arg("-L")
            .arg(self.prefix.join("lib"))
            .args(libraries)
            .arg("-lpthread")
            .output()
            .expect("a C compiler, with which Rust links as well");
        assert!(compiled.status.success(), "{}", text(&compiled.stderr));
        program
    }

    /// Returns a command that is killed after the timeout.
    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", TIMEOUT_SECONDS]).args(words);
        command.env("LD_LIBRARY_PATH", self.prefix.join("lib"));
        command.env_remove("FERROLITE_LOG");
        command.env_remove("LIBDQLITE_TRACE");
        command
    }

    fn run(&self, words: &[&str]) -> Output {
        self.command(words).output().unwrap()
    }
}

fn own(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Runs `install` on the library that cargo built next to this test, once for all tests, and returns the prefix.
fn installed() -> PathBuf {
    let prefix = Path::new(env!("CARGO_TARGET_TMPDIR")).join("c-library");
    fs::create_dir_all(&prefix).unwrap();
    let lock = File::create(prefix.join("lock")).unwrap();
    lock.lock().unwrap();
    let built = built();
    let made = modified(&prefix.join("lib/libdqlite.a"));
    let parts = [&built, &own("install"), &own("include/dqlite.h")];
    if parts.into_iter().any(|part| modified(part) > made) {
        let mut install = Command::new(own("install"));
        let output = install
            .arg("--built")
            .arg(&built)
            .arg(&prefix)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", text(&output.stderr));
    }
    prefix
}

fn built() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let beside = fs::read_dir(test.parent().unwrap()).unwrap();
    let libraries = beside.map(|entry| entry.unwrap().path()).filter(|path| {
        let name = path.file_name().unwrap().to_string_lossy();
        name.starts_with("libdqlite") && name.ends_with(".a")
    });
    libraries.max_by_key(|path| modified(path)).unwrap()
}

fn modified(path: &Path) -> SystemTime {
    let metadata = path.metadata();
    metadata.map_or(SystemTime::UNIX_EPOCH, |found| found.modified().unwrap())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns the source files of the program in `tests/c`.
fn contract() -> Vec<PathBuf> {
    let files = fs::read_dir(own("tests/c")).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    files
        .filter(|path| path.extension().is_some_and(|extension| extension == "c"))
        .collect()
}

/// The library behaves as programs written for dqlite expect. Each line that the C program lists is one test.
#[test]
fn the_contract_holds() {
    let fixture = Fixture::new();
    let program = fixture.compile(&contract(), SHARED);
    let program = program.to_str().unwrap();
    let names = text(&fixture.run(&[program]).stdout);
    assert!(names.lines().count() > 20, "{names}");
    let mut failed = Vec::new();
    for name in names.lines() {
        let directory = fixture.directory(name);
        let output = fixture.run(&[program, name, directory.to_str().unwrap()]);
        let printed = text(&output.stdout) + &text(&output.stderr);
        if !output.status.success() || !printed.is_empty() {
            failed.push(format!("{name}: {}\n{printed}", output.status));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// The library makes no invalid memory accesses and has no definite leaks.
#[test]
fn valgrind_finds_nothing() {
    const CHECK: [&str; 7] = [
        "valgrind",
        "--quiet",
        // Optimized Rust code compares uninitialized values where the result does not matter.
        "--undef-value-errors=no",
        "--error-exitcode=3",
        "--leak-check=full",
        "--show-leak-kinds=definite",
        "--errors-for-leak-kinds=definite",
    ];
    Command::new("valgrind")
        .arg("--version")
        .output()
        .expect("this test requires valgrind");
    let fixture = Fixture::new();
    let program = fixture.compile(&contract(), SHARED);
    for name in [
        "null_is_refused",
        "a_node_that_is_gone_is_refused",
        "a_founder_founds_once",
        "stop_needs_a_start",
        "names_are_connected_by_the_program",
        "any_order_will_do",
    ] {
        let directory = fixture.directory(name);
        let rest = [program.to_str().unwrap(), name, directory.to_str().unwrap()];
        let output = fixture.run(&[&CHECK[..], &rest].concat());
        let printed = text(&output.stderr);
        assert!(
            output.status.success() && printed.is_empty(),
            "{name}: {printed}"
        );
    }
}

/// The example in `docs/c-library.md` compiles and runs.
#[test]
fn the_documented_program_runs() {
    let fixture = Fixture::new();
    let page = fs::read_to_string(own("../../docs/c-library.md")).unwrap();
    let code = page.split("```c\n").nth(1).unwrap();
    let code = code.split("```").next().unwrap();
    assert!(code.lines().count() <= 40);
    let source = fixture.path("node.c");
    fs::write(&source, code).unwrap();
    let program = fixture.compile(&[source], SHARED);
    let directory = fixture.directory("node1");
    let words = [
        program.to_str().unwrap(),
        "127.0.0.1:0",
        directory.to_str().unwrap(),
    ];
    let mut node = fixture.command(&words);
    let mut node = node.stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = String::new();
    BufReader::new(node.stdout.take().unwrap())
        .read_line(&mut printed)
        .unwrap();
    assert!(printed.starts_with("listening on 127.0.0.1:"), "{printed}");
    // `timeout` forwards the signal to the program.
    let process = Pid::from_raw(node.id().try_into().unwrap());
    kill(process, Signal::SIGTERM).unwrap();
    assert!(node.wait().unwrap().success());
}

/// Static linking works even if the program defines a symbol that also exists inside the library.
#[test]
fn a_program_can_have_the_library_inside() {
    let fixture = Fixture::new();
    let source = fixture.path("inside.c");
    let code = r#"
        #include <dqlite.h>
        int regexp(void) { return 0; }
        int main(int count, char **words)
        {
            dqlite_node *node;
            int failed = count != 2 || dqlite_node_create(1, "1", words[1], &node) ||
                         dqlite_node_set_bind_address(node, "@") || dqlite_node_start(node) || dqlite_node_stop(node);
            dqlite_node_destroy(node);
            return failed || regexp();
        }
    "#;
    fs::write(&source, code).unwrap();
    let program = fixture.compile(&[source], STATIC);
    let directory = fixture.directory("node1");
    let output = fixture.run(&[program.to_str().unwrap(), directory.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
}

/// The flags from pkg-config are enough for a fully static program.
#[test]
fn a_static_program_links_with_pkg_config() {
    let fixture = Fixture::new();
    let flags = Command::new("pkg-config")
        .args(["--static", "--libs", "dqlite"])
        .env("PKG_CONFIG_LIBDIR", fixture.prefix.join("lib/pkgconfig"))
        .output()
        .expect("this test requires pkg-config");
    assert!(flags.status.success(), "{flags:?}");
    let flags = text(&flags.stdout);
    let flags: Vec<&str> = flags.split_whitespace().chain(["-static"]).collect();
    let program = fixture.compile(&[own("tests/linking/node.c")], &flags);
    let directory = fixture.directory("node1");
    let output = fixture.run(&[program.to_str().unwrap(), directory.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
}

/// `install` explains what is wrong with a target before it builds anything.
#[test]
fn install_rejects_unusable_targets() {
    let scratch = tempfile::tempdir().unwrap();
    for (target, reason) in [
        ("arm", "is not a Rust target"),
        ("aarch64-apple-darwin", "only Linux"),
        ("csky-unknown-linux-gnuabiv2", "gcc not found"),
    ] {
        let mut install = Command::new(own("install"));
        install.args(["--target", target]).arg(scratch.path());
        let output = install.env_remove("CC").output().unwrap();
        let printed = text(&output.stderr);
        assert!(
            !output.status.success() && printed.contains(reason),
            "{printed}"
        );
    }
}

/// The libraries have the expected sonames and export only their interface, so that they override none of the program's
/// functions.
#[test]
fn names_are_those_of_dqlite_and_cowsql() {
    let library = installed().join("lib");
    let ask = |tool: &str, option: &str, name: &str| {
        let file = library.join(format!("lib{name}.so.0"));
        let output = Command::new(tool).arg(option).arg(file).output();
        text(&output.expect("what comes with the linker").stdout)
    };
    let header = include_str!("../include/dqlite.h");
    let declared = header.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let declared: Vec<&str> = declared.collect();
    // A name followed by a parenthesis is a function. The function pointer typedef does not match.
    let functions = header.match_indices('(').map(|(at, _)| &header[..at]);
    let functions = functions.filter_map(|before| {
        let mut words = before.rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.next().filter(|word| word.starts_with("dqlite_"))
    });
    let functions: Vec<&str> = functions.collect();
    assert!(functions.len() > 30, "{functions:?}");
    for name in ["dqlite", "cowsql"] {
        let soname = format!("soname: [lib{name}.so.0]");
        assert!(ask("readelf", "-d", name).contains(&soname));
        let symbols = ask("nm", "-D", name);
        let symbols = symbols.lines().filter_map(|line| line.split_once(" T "));
        let symbols: Vec<String> = symbols
            .map(|(_, symbol)| symbol.replace(name, "dqlite"))
            .collect();
        assert!(symbols.len() > 30, "{symbols:?}");
        for symbol in &symbols {
            assert!(
                declared.contains(&symbol.as_str()),
                "the header does not have {symbol}"
            );
        }
        for function in &functions {
            assert!(
                symbols.iter().any(|symbol| symbol == function),
                "the library does not have {function}"
            );
        }
    }
}

/// The header compiles as C and C++, with the structure layouts that existing programs were built for.
#[test]
fn the_header_stands_alone() {
    let source = r#"
        #include <dqlite.h>
        static_assert(sizeof(dqlite_node_info) == 8 + sizeof(void *), "");
        static_assert(sizeof(dqlite_node_info_ext) == 32, "");
        static_assert(offsetof(dqlite_node_info_ext, dqlite_role) == 24, "");
    "#;
    let scratch = tempfile::tempdir().unwrap();
    for (language, prefix) in [("c", "#include <assert.h>\n"), ("c++", "")] {
        let file = scratch.path().join("header");
        fs::write(&file, format!("{prefix}{source}")).unwrap();
        let output = Command::new("cc")
            .args([
                "-fsyntax-only",
                "-Wall",
                "-Wextra",
                "-Wpedantic",
                "-Werror",
                "-x",
                language,
            ])
            .arg(&file)
            .arg("-I")
            .arg(own("include"))
            .output()
            .unwrap();
        let printed = text(&output.stderr);
        assert!(output.status.success(), "{printed}");
    }
}
