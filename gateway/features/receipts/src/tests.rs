//! The rules of logs and witnesses, with a service over the fakes. The tests run the rounds of the writer themselves.

mod fixture;
mod removal;
mod resting;
mod witnesses;
mod writing;
