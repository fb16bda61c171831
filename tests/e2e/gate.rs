//! How many tests run at a time. A test takes the whole machine if a busy neighbour would spoil
//! what it asserts; others take half of it. Two that mostly wait fit in beside two of those.
//!
//! Long tests that take the whole machine are `#[ignore]`d: `-- --ignored` runs them, as CI does.

use std::path::Path;
use std::sync::{Condvar, Mutex};

use crate::place;
use crate::scale;

/// Places for tests that work, and for tests that wait. Neither kind takes the other's, so the processor has work.
type Places = [usize; 2];

const ALL: Places = [2, 2];

/// The harness has one thread for each processor, and a test that waits here keeps its thread. It reads this
/// variable in its `main`, so there is no later time to ask for more.
#[expect(unsafe_code, reason = "before `main` there is only one thread")]
#[used]
#[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
static MORE_THREADS: extern "C" fn() = {
    extern "C" fn ask() {
        if std::env::var_os("RUST_TEST_THREADS").is_none() {
            unsafe { std::env::set_var("RUST_TEST_THREADS", "32") };
        }
    }
    ask
};

static FREE: Mutex<Places> = Mutex::new(ALL);
static CHANGED: Condvar = Condvar::new();

/// Some places, given back when dropped.
pub(crate) struct Permit {
    taken: Places,
    /// Where the test's cluster keeps its data.
    pub(crate) place: &'static Path,
}

impl Permit {
    /// For a test that counts on who leads: see [`place::steady`].
    pub(crate) fn steady(mut self) -> Self {
        self.place = place::steady();
        self
    }
}

/// For a test that mostly waits for the timers of nodes.
pub(crate) fn little() -> Permit {
    take([0, 1])
}

/// For any other that does not mind a neighbour.
pub(crate) fn half() -> Permit {
    take([1, 0])
}

/// Waits until nothing else runs.
pub(crate) fn whole() -> Permit {
    take(ALL)
}

/// For a test whose figures count only at full size: then nothing else runs.
pub(crate) fn by_size() -> Permit {
    if scale::pick(true, false) { whole() } else { half() }
}

fn take(places: Places) -> Permit {
    let free = FREE.lock().expect("nothing panics under this lock");
    let lacks = |free: &mut Places| free.iter().zip(places).any(|(free, wanted)| *free < wanted);
    let mut free = CHANGED.wait_while(free, lacks).expect("nothing panics under this lock");
    free.iter_mut().zip(places).for_each(|(free, taken)| *free -= taken);
    Permit { taken: places, place: place::disk() }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut free = FREE.lock().expect("nothing panics under this lock");
        free.iter_mut().zip(self.taken).for_each(|(free, taken)| *free += taken);
        CHANGED.notify_all();
    }
}
