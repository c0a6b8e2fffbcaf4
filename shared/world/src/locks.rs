//! Takes the locks of the standard library, also after a thread has panicked while it held one.
//!
//! A release build aborts at a panic, so only tests and debug builds ever see a poisoned lock. There, a second panic
//! in every other thread would hide the first one.

use std::sync::{
    LockResult, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
};

/// Locks a mutex, whether it is poisoned or not.
pub fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    ignore_poison(mutex.lock())
}

/// Takes a lock for reading, whether it is poisoned or not.
pub fn read_lock<T: ?Sized>(shared: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    ignore_poison(shared.read())
}

/// Takes a lock for writing, whether it is poisoned or not.
pub fn write_lock<T: ?Sized>(shared: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    ignore_poison(shared.write())
}

/// Returns the value of any other operation on a lock, such as a wait for a condition variable.
pub fn ignore_poison<T>(result: LockResult<T>) -> T {
    result.unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_can_be_taken_after_its_holder_has_panicked() {
        let mutex = Mutex::new(1);
        let shared = RwLock::new(2);
        let outcome = std::panic::catch_unwind(|| {
            let _guards = (lock(&mutex), write_lock(&shared));
            panic!("the holder fails");
        });
        assert!(outcome.is_err() && mutex.is_poisoned() && shared.is_poisoned());

        *write_lock(&shared) += *lock(&mutex);
        assert_eq!(*read_lock(&shared), 3);
    }
}
