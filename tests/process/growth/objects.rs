//! Objects of one length that fill a store, and what each of them may contain.

use std::sync::atomic::{AtomicBool, Ordering};

use cairn_compat_suite::{Call, Client};
use cairn_tests::content::{Content, Piece};
use cairn_tests::oracle::{Answer, Oracle};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3;
use cairn_tests::steady_load::{BEFORE_RETRY, StopAtEnd};

const BUCKET: &str = "growth";

pub(super) struct Stock {
    oracle: Oracle,
    length: usize,
    /// The number of the next object.
    next: u64,
}

fn key(number: u64) -> String {
    format!("o{number:05}")
}

fn path(number: u64) -> String {
    format!("{BUCKET}/{}", key(number))
}

impl Stock {
    pub(super) fn new(client: &Client, length: usize) -> Self {
        s3::make_bucket(client, BUCKET);
        Self {
            oracle: Oracle::default(),
            length,
            next: 0,
        }
    }

    /// The bytes of the objects with their parity.
    pub(super) fn shard_bytes(&self) -> u64 {
        (self.oracle.present() * self.length) as u64 * 3 / 2
    }

    /// Tries to write the next object. Returns the status.
    fn put(&mut self, client: &Client) -> Option<u16> {
        let piece = Piece {
            seed: self.next,
            length: self.length,
        };
        let result = client.send(&s3::put(&path(self.next), piece.bytes()));
        let status = result.as_ref().ok().map(|response| response.status);
        if status != Some(507) {
            let state = Some(Content::Whole(piece));
            self.oracle
                .record(&key(self.next), state, s3::answer(&result));
        }
        self.next += u64::from(status == Some(200));
        status
    }

    /// Writes objects until one is refused for lack of room.
    pub(super) fn fill(&mut self, client: &Client) {
        let mut is_taken = || match self.put(client) {
            Some(200) => Ok(true),
            Some(507) => Ok(false),
            other => Err(format!("{other:?}")),
        };
        while eventually("an object is taken or refused", HANG_LIMIT, &mut is_taken) {}
    }

    fn try_delete(&mut self, client: &Client, number: u64) -> Answer {
        let answer = s3::answer(&client.send(&Call::new("DELETE", &path(number))));
        self.oracle.record(&key(number), None, answer);
        answer
    }

    pub(super) fn delete(&mut self, client: &Client, number: u64) {
        assert_eq!(self.try_delete(client, number), Answer::Acknowledged);
    }

    /// Reads an object. Wrong bytes fail the test at once.
    fn try_compare(&mut self, client: &Client, number: u64) -> Result<(), String> {
        let seen = s3::observe(client, &path(number))?;
        let judged = self.oracle.observe(&key(number), &seen);
        judged.unwrap_or_else(|broken| panic!("{broken}"));
        Ok(())
    }

    /// Reads another object for each `turn`.
    pub(super) fn compare_one(&mut self, client: &Client, turn: u64) {
        let read = self.try_compare(client, self.pick(turn));
        read.expect("reads must work");
    }

    fn pick(&self, turn: u64) -> u64 {
        (turn * 7_919 + 5) % self.next
    }

    pub(super) fn compare_all(&mut self, client: &Client) {
        for number in 0..=self.next {
            self.try_compare(client, number).expect("reads must work");
        }
        let listing = s3::list_all(client, BUCKET, 1_000).expect("listings must work");
        assert_eq!(self.oracle.judge_listing(&listing), []);
    }

    /// Waits until a server that has been launched answers.
    pub(super) fn await_reads(&mut self, client: &Client) {
        eventually("the server answers", HANG_LIMIT, || {
            self.try_compare(client, self.next - 1)
        });
    }

    /// Deletes, writes and reads objects while `meanwhile` runs. Reads must work until it calls its argument.
    pub(super) fn under_load(&mut self, client: &Client, meanwhile: impl FnOnce(&dyn Fn())) {
        let stop = AtomicBool::new(false);
        let is_ending = || stop.load(Ordering::SeqCst);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let first = self.next;
                for turn in (first..).take_while(|_| !is_ending()) {
                    if self.put(client) == Some(200) {
                        self.try_delete(client, self.pick(3 * turn));
                    }
                    let read = self.try_compare(client, self.pick(turn));
                    assert!(read.is_ok() || is_ending(), "{read:?}");
                    std::thread::sleep(BEFORE_RETRY);
                }
            });
            let _guard = StopAtEnd::new(&stop);
            meanwhile(&|| stop.store(true, Ordering::SeqCst));
        });
    }
}
