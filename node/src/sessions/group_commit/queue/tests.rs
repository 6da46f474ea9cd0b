//! Tests of the group commit queue.
#![allow(clippy::unwrap_used)]
use super::*;

const WRITES_AT_ONCE: usize = 8;

fn queue(users: &str) -> Queue {
    let writes = users.chars().zip(0..).map(|(user, number)| {
        let mut write = Write::unanswered("");
        write.number = number;
        // An anonymous client.
        write.request.user = (user != '-').then(|| user.to_string().into());
        write
    });
    Queue {
        waiting: writes.collect(),
        ..Queue::default()
    }
}

/// A transaction that is attributed to one user has no write of another. Each user's writes keep their order, and
/// the oldest write is always in the next batch.
#[test]
fn by_user() {
    let mut waiting = queue("ab-aab-b");
    let mut taken = Vec::new();
    while !waiting.waiting.is_empty() {
        let writes = waiting.take(true, WRITES_AT_ONCE);
        let numbers: Vec<_> = writes.iter().map(|write| write.number).collect();
        taken.push((user_of(&writes).as_deref().map(str::to_owned), numbers));
    }
    let user = |name: &str| Some(name.to_owned());
    let expected = [
        (user("a"), vec![0, 3, 4]),
        (user("b"), vec![1, 5, 7]),
        (None, vec![2, 6]),
    ];
    assert_eq!(taken, expected);
    let many = "a".repeat(WRITES_AT_ONCE + 1);
    assert_eq!(
        queue(&many).take(true, WRITES_AT_ONCE).len(),
        WRITES_AT_ONCE
    );

    // Without change capture, all writes share a transaction, which has a user only if all have the same one.
    for (users, whose) in [("ab", None), ("-a", None), ("aa", Some("a"))] {
        let writes = queue(users).take(false, WRITES_AT_ONCE);
        assert_eq!((writes.len(), user_of(&writes).as_deref()), (2, whose));
    }
}

/// A panic of the engine must fail the write, and not end the connection whose task started the runner.
#[test]
fn a_panic_drops_only_the_started_task() {
    let (answer, mut answered) = oneshot::channel::<()>();
    spawn_if_pending(async move {
        let _answer = answer;
        panic!("a fault of the engine");
    });
    assert_eq!(
        answered.try_recv(),
        Err(oneshot::error::TryRecvError::Closed)
    );
}
