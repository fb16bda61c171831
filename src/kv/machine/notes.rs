//! Notes what happens to keys, as far as anybody is interested. Replicas differ in that, so no
//! reply and no row may depend on it.

use crate::kv::calls::{Call, Calls, End, Logged};
use crate::kv::events::{Class, Interest, KeyEvent, Notices};
use crate::limits::SCRIPT_LINES_MAX;
use bytes::Bytes;
use std::cell::{Cell, RefCell};

/// Bytes that are noted until they are taken. Further events are lost, and all keys count as changed.
const NOTED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Whether a key is there, as far as listeners have heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    There,
    Absent,
    /// Its time has come, and they have not heard of that yet.
    Expired,
}

/// See the module's first lines.
#[derive(Debug, Default)]
pub(super) struct Notes {
    pub(super) interest: Interest,
    notices: RefCell<Notices>,
    bytes: Cell<usize>,
}

/// What had been noted at some point: of the long lists their lengths alone.
pub(super) struct Noted {
    lengths: [usize; 4],
    rest: Notices,
    bytes: usize,
}

impl Notes {
    /// Whether anything but counts is noted.
    pub(super) fn is_on(&self) -> bool {
        self.interest != Interest::default()
    }

    /// A key has changed.
    pub(super) fn changed(&self, class: Class, name: &'static str, key: &[u8]) {
        if self.interest.changes {
            match self.kept(key) {
                Some(key) => self.notices.borrow_mut().changed.push(key),
                None => self.all_changed(),
            }
        }
        self.event(class, name, key);
    }

    /// An event that is no change of its own.
    pub(super) fn event(&self, class: Class, name: &'static str, key: &[u8]) {
        if self.interest.events.sends(class)
            && let Some(key) = self.kept(key)
        {
            self.notices.borrow_mut().events.push(KeyEvent { name, key });
        }
    }

    pub(super) fn all_changed(&self) {
        self.notices.borrow_mut().all_changed |= self.interest.changes;
    }

    pub(super) fn flushed(&self) {
        self.notices.borrow_mut().flushed |= self.interest.changes;
    }

    /// What comes before the event of a write: an earlier value has expired, the key is new.
    pub(super) fn written(&self, key: &[u8], before: Presence, is_there: bool) {
        if before == Presence::Expired {
            self.expired(key);
        }
        if is_there && before != Presence::There {
            self.event(Class::New, "new", key);
        }
    }

    pub(super) fn expired(&self, key: &[u8]) {
        self.notices.borrow_mut().expired += 1;
        self.changed(Class::Expired, "expired", key);
    }

    pub(super) fn fields_expired(&self, key: &[u8], count: u64, is_there: bool) {
        self.notices.borrow_mut().expired_fields += count;
        self.changed(Class::Hash, "hexpired", key);
        if !is_there {
            self.event(Class::Generic, "del", key);
        }
    }

    /// A read has looked for a key.
    pub(super) fn looked(&self, key: &[u8], is_found: bool) {
        if is_found {
            self.notices.borrow_mut().hits += 1;
        } else {
            self.notices.borrow_mut().misses += 1;
            self.event(Class::Miss, "keymiss", key);
        }
    }

    pub(super) fn sweep_cut(&self) {
        self.notices.borrow_mut().sweeps_cut += 1;
    }

    /// A script has asked for a command.
    pub(super) fn called(&self, call: &Call<'_>) {
        let calls = &mut self.notices.borrow_mut().calls;
        calls.count(call);
        // Half of the room is left to events, which matter more.
        let bytes =
            || call.words.iter().map(|word| word.len() + size_of::<KeyEvent>()).sum::<usize>();
        if self.interest.calls
            && call.end != End::Rejected
            && self.bytes.get() + bytes() <= NOTED_BYTES_MAX / 2
        {
            self.bytes.set(self.bytes.get() + bytes());
            calls.shown.push((call.database, call.words.to_vec()));
        }
    }

    /// A script has logged this.
    pub(super) fn logged(&self, line: &dyn Fn() -> Logged) {
        let calls = &mut self.notices.borrow_mut().calls;
        if calls.logged.len() < SCRIPT_LINES_MAX {
            calls.logged.push(line());
        } else {
            calls.unlogged += 1;
        }
    }

    pub(super) fn take(&self) -> Notices {
        self.bytes.set(0);
        self.notices.take()
    }

    pub(super) fn noted(&mut self) -> Noted {
        let notices = self.notices.get_mut();
        let Calls { counts, errors, flushes, shown, logged, .. } = &notices.calls;
        let (counts, errors, flushes) = (counts.clone(), errors.clone(), flushes.clone());
        let calls = Calls {
            counts,
            errors,
            flushes,
            shown: Vec::new(),
            logged: Vec::new(),
            ..notices.calls
        };
        Noted {
            lengths: [notices.events.len(), notices.changed.len(), shown.len(), logged.len()],
            rest: Notices { events: Vec::new(), changed: Vec::new(), calls, ..*notices },
            bytes: self.bytes.get(),
        }
    }

    /// What was noted since has not happened.
    pub(super) fn revert(&mut self, to: &Noted) {
        let Notices { mut events, mut changed, calls, .. } = self.take();
        let Calls { mut shown, mut logged, .. } = calls;
        events.truncate(to.lengths[0]);
        changed.truncate(to.lengths[1]);
        shown.truncate(to.lengths[2]);
        logged.truncate(to.lengths[3]);
        let rest = to.rest.clone();
        self.notices.replace(Notices {
            events,
            changed,
            calls: Calls { shown, logged, ..rest.calls },
            ..rest
        });
        self.bytes.set(to.bytes);
    }

    /// A copy of a key, if there is room for it.
    fn kept(&self, key: &[u8]) -> Option<Bytes> {
        self.bytes.set(self.bytes.get().saturating_add(key.len() + size_of::<KeyEvent>()));
        (self.bytes.get() <= NOTED_BYTES_MAX).then(|| Bytes::copy_from_slice(key))
    }
}
