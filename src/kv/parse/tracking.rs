//! The options of CLIENT TRACKING.

use super::arguments::{Answer, integer, is, key};
use super::parsed::TrackingOptions;
use crate::kv::ReplyError;
use bytes::Bytes;

/// Those of OFF are read, and mean nothing.
pub(super) fn parse(is_on: bool, words: &[Bytes]) -> Answer<Option<TrackingOptions>> {
    let (mut options, mut words) = (TrackingOptions::default(), words.iter());
    let (mut broadcast, mut opt_in, mut opt_out) = (false, false, false);
    let refuse = |why| Err(ReplyError::err(why));
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(ReplyError::syntax);
        match word {
            word if is(word, "BCAST") => broadcast = true,
            word if is(word, "OPTIN") => opt_in = true,
            word if is(word, "OPTOUT") => opt_out = true,
            word if is(word, "NOLOOP") => options.no_loop = true,
            word if is(word, "PREFIX") => options.prefixes.push(key(value()?)?),
            word if is(word, "REDIRECT") => {
                // Nobody has 0, or less.
                let id = u64::try_from(integer(value()?)?).unwrap_or(0);
                if options.redirect.replace(id).is_some() {
                    return refuse("A client can only redirect to a single other client");
                }
            }
            _ => return Err(ReplyError::syntax()),
        }
    }
    options.caching = (opt_in || opt_out).then_some(opt_in);
    match (broadcast, options.prefixes.is_empty()) {
        _ if !is_on => Ok(None),
        (false, false) => refuse("PREFIX option requires BCAST mode to be enabled"),
        (true, _) if opt_in || opt_out => refuse("OPTIN and OPTOUT are not compatible with BCAST"),
        _ if opt_in && opt_out => refuse("You can't specify both OPTIN mode and OPTOUT mode"),
        (true, true) => Ok(Some(TrackingOptions { prefixes: vec![Bytes::new()], ..options })),
        _ => Ok(Some(options)),
    }
}
