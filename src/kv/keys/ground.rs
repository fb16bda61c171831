//! What stays as it is while a command runs.

use crate::kv::events::Class;
use crate::kv::flow::Outlet;
use crate::kv::tree::Nodes;
use crate::time::UnixMillis;

/// See the module's first lines.
pub(in crate::kv) trait Ground: Nodes {
    /// The hash by which the elements of hashes and sets are ordered.
    fn hash(&self, text: &[u8]) -> u64;

    /// The present time.
    fn time(&self) -> UnixMillis;

    /// The replicated time, by which things expire. For a read it may be earlier.
    fn applied_time(&self) -> UnixMillis;

    /// A point in time as the nodes' clocks tell it. For replies of reads only: replicas differ in it.
    fn by_clocks(&self, time: UnixMillis) -> u64;

    /// Bytes that the reply may have.
    fn room(&self) -> usize;

    /// Bytes that a string may have.
    fn text_bytes_max(&self) -> u64;

    /// Whether the entry and the disk have room for more rows. Removals are carried out also if they have not.
    fn may_add(&self) -> bool;

    /// Where the elements of the reply go, if it is not put together.
    fn outlet(&self) -> Option<&dyn Outlet>;

    /// Counts work that neither words nor replies tell of, in steps as scripts take them.
    fn works(&self, steps: u64);

    /// Counts bytes by which a value has grown, and that the words do not tell of.
    fn grew(&self, bytes: usize);

    /// The key that was opened last has changed: the event, as Redis calls it. That the key is new
    /// or gone need not be said.
    fn notify(&self, class: Class, event: &'static str);

    /// The same, if so many elements are any.
    fn notify_of(&self, elements: u64, class: Class, event: &'static str) {
        if elements > 0 {
            self.notify(class, event);
        }
    }
}
