//! An output for which the writers of lines never wait. A thread writes the lines. Those that find no room, or cannot be
//! written, are lost and counted.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use cairn_world::lock;

/// The bytes that may wait for a reader.
const WAITING_LEN_MAX: usize = 1 << 20;
/// How long [`OutputQueue::flush`] waits for a reader.
const PATIENCE: Duration = Duration::from_secs(1);

type Writer = Box<dyn Fn(&[u8]) -> io::Result<()> + Send + Sync>;

/// Standard output or standard error of a process that serves requests.
pub(crate) struct OutputQueue {
    write: Writer,
    /// A file has no reader that could stop. Its lines are written at once, so that a crash loses none.
    is_file: bool,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// The length of the lines, with the one that is being written.
    length: usize,
    /// The lost lines that have not been reported.
    lost: u64,
    /// Whether the last write has failed.
    is_failing: bool,
    /// Whether a flush has given up, and the lines have not been written since.
    is_stalled: bool,
}

impl State {
    fn note(&mut self, written: &io::Result<()>) {
        self.is_failing = written.is_err();
        self.lost += u64::from(self.is_failing);
    }

    fn has_report(&self) -> bool {
        self.lost > 0 && !self.is_failing
    }
}

impl OutputQueue {
    /// Starts the thread. It calls `report` with the number of lost lines when the output works again.
    pub(crate) fn start(
        is_file: bool,
        write: impl Fn(&[u8]) -> io::Result<()> + Send + Sync + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self {
            write: Box::new(write),
            is_file,
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let kept = Arc::clone(&queue);
        let thread = std::thread::Builder::new().name("cairn-output".to_owned());
        thread.spawn(move || kept.keep(report))?;
        Ok(queue)
    }

    /// Adds a line with its end.
    pub(crate) fn push(&self, line: &[u8]) {
        let written = self.is_file.then(|| (self.write)(line));
        let mut state = lock(&self.state);
        if let Some(written) = written {
            state.note(&written);
            if state.has_report() {
                self.changed.notify_all();
            }
        } else if state.length >= WAITING_LEN_MAX {
            state.lost += 1;
        } else {
            state.length += line.len();
            state.lines.push_back(line.to_vec());
            self.changed.notify_all();
        }
    }

    /// Waits a short time until all lines are written. It does not wait twice for a reader that has stopped.
    pub(crate) fn flush(&self) {
        let is_busy = |state: &mut State| state.length > 0 && !state.is_stalled;
        let state = lock(&self.state);
        let waited = self.changed.wait_timeout_while(state, PATIENCE, is_busy);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_stalled = state.length > 0;
    }

    fn keep(&self, report: impl Fn(u64)) {
        loop {
            let is_idle = |state: &mut State| state.lines.is_empty() && !state.has_report();
            let waited = self.changed.wait_while(lock(&self.state), is_idle);
            let mut state = waited.unwrap_or_else(PoisonError::into_inner);
            let Some(line) = state.lines.pop_front() else {
                let lost = std::mem::take(&mut state.lost);
                drop(state);
                report(lost);
                continue;
            };
            drop(state);
            let written = (self.write)(&line);
            let mut state = lock(&self.state);
            state.note(&written);
            state.length -= line.len();
            if state.length == 0 {
                state.is_stalled = false;
                self.changed.notify_all();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn lines_beyond_the_room_are_lost_while_the_reader_stops() {
        let reader = Arc::new(Mutex::new(Vec::new()));
        let read = Arc::clone(&reader);
        let write = move |line: &[u8]| {
            lock(&read).push(line[0]);
            Ok(())
        };
        let (report, reports) = channel();
        let queue = OutputQueue::start(false, write, move |lost| report.send(lost).unwrap());
        let queue = queue.unwrap();
        let stopped = lock(&reader);
        for number in 0..7 {
            queue.push(&vec![number; WAITING_LEN_MAX / 4]);
        }
        queue.flush();
        drop(stopped);
        assert_eq!(reports.recv_timeout(LONG), Ok(3));
        assert_eq!(*lock(&reader), [0, 1, 2, 3]);
    }

    #[test]
    fn failed_lines_are_reported_when_the_output_works_again() {
        for is_file in [false, true] {
            let write = |line: &[u8]| match line {
                b"full" => Err(io::ErrorKind::StorageFull.into()),
                _ => Ok(()),
            };
            let (report, reports) = channel();
            let queue = OutputQueue::start(is_file, write, move |lost| report.send(lost).unwrap());
            let queue = queue.unwrap();
            for line in [b"full", b"full", b"free"] {
                queue.push(line);
            }
            assert_eq!(reports.recv_timeout(LONG), Ok(2));
        }
    }
}
