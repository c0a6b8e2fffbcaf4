//! The translation of calls, with a service over the fakes and a host whose responses the tests choose.

mod calls;
mod chunks;
mod fixture;
mod streams;
