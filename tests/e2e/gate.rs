//! How many tests run at a time. A test takes the whole machine if a busy neighbour would spoil
//! what it asserts; others take half of it. One that mostly waits fits in beside two of those.

use std::sync::{Condvar, Mutex};

use crate::scale;

const PLACES: usize = 5;
const HALF: usize = 2;

/// The harness has one thread for each processor, and a test that waits here keeps its thread. It reads this
/// variable in its `main`, so there is no later time to ask for more.
#[expect(unsafe_code, reason = "before `main` there is only one thread")]
#[used]
#[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
static MORE_THREADS: extern "C" fn() = {
    extern "C" fn ask() {
        if std::env::var_os("RUST_TEST_THREADS").is_none() {
            unsafe { std::env::set_var("RUST_TEST_THREADS", "8") };
        }
    }
    ask
};

static FREE: Mutex<usize> = Mutex::new(PLACES);
static CHANGED: Condvar = Condvar::new();

/// Some places, given back when dropped.
pub(crate) struct Permit(usize);

/// For a test that mostly waits for the timers of nodes.
pub(crate) fn little() -> Permit {
    take(1)
}

/// For any other that does not mind a neighbour.
pub(crate) fn half() -> Permit {
    take(HALF)
}

/// Waits until nothing else runs.
pub(crate) fn whole() -> Permit {
    take(PLACES)
}

/// For a test whose figures count only at full size: then nothing else runs.
pub(crate) fn by_size() -> Permit {
    take(scale::pick(PLACES, HALF))
}

fn take(places: usize) -> Permit {
    let free = FREE.lock().expect("nothing panics under this lock");
    let mut free =
        CHANGED.wait_while(free, |free| *free < places).expect("nothing panics under this lock");
    *free -= places;
    Permit(places)
}

impl Drop for Permit {
    fn drop(&mut self) {
        *FREE.lock().expect("nothing panics under this lock") += self.0;
        CHANGED.notify_all();
    }
}
