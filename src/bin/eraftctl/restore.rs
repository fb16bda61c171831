//! `restore`: the keys of a backup and of the earlier ones that it needs.

use crate::answer::{Answer, Trouble, print, print_json};
use crate::args::Restore;
use crate::backup::{Chain, check};
use crate::import::{Choice, Counts, conclude, load};
use crate::reach::Reach;

/// Looks whether a backup is whole.
pub(crate) fn only_check(restore: &Restore, is_json: bool) -> Result<Answer, Trouble> {
    let chain = Chain::open(&restore.folder)?;
    check(&chain)?;
    let (dir, manifest) = chain.newest();
    if is_json {
        print_json(&manifest.summary())?;
    } else {
        print(format!("{} is whole, and was taken at {} UTC", dir.display(), manifest.taken))?;
    }
    Ok(Answer::Yes)
}

/// Restores it, and says what became of its keys.
pub(crate) async fn run(reach: &Reach, restore: &Restore) -> Result<Answer, Trouble> {
    let chain = Chain::open(&restore.folder)?;
    drop(reach.client().await?);
    check(&chain)?;
    let mut counts = Counts::default();
    let mut done = Ok(());
    for (file, buckets) in chain.files()? {
        let choice = Choice { replaces: restore.replace, buckets, lapses: None };
        done = load(reach, &file, choice, &mut counts).await;
        if done.is_err() {
            break;
        }
    }
    conclude(reach, &counts, &restore.folder.display().to_string(), done)
}
