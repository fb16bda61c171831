//! Reads blocks of tables past the block cache.

use lsm_tree::table::block::BlockType;
use lsm_tree::table::{Block, BlockHandle};
use lsm_tree::{AbstractTree, CompressionType, DescriptorTable, Table, TreeId};
use nix::fcntl::{PosixFadviseAdvice::POSIX_FADV_WILLNEED, posix_fadvise};
use std::fs::File;
use std::io;
use std::sync::Arc;

/// The files of a tree's tables.
#[derive(Clone)]
pub(super) struct Files {
    tree: TreeId,
    /// lsm-tree's own, so that all count against one limit, and each is closed with its table.
    open: Option<Arc<DescriptorTable>>,
}

impl Files {
    pub(super) fn of(tree: &impl AbstractTree) -> Self {
        Self { tree: tree.id(), open: tree.tree_config().descriptor_table.clone() }
    }

    /// A block of this kind, checked against its sum.
    pub(super) fn read(
        &self,
        table: &Table,
        place: BlockHandle,
        kind: BlockType,
        packing: CompressionType,
    ) -> lsm_tree::Result<Block> {
        let block = Block::from_file(&*self.file(table)?, place, packing)?;
        match block.header.block_type {
            found if found == kind => Ok(block),
            found => Err(lsm_tree::Error::InvalidTag(("BlockType", found.into()))),
        }
    }

    /// Lets the kernel begin to read a block. What fails here fails again when it is read.
    pub(super) fn announce(&self, table: &Table, place: BlockHandle) {
        if let (Ok(file), Ok(start)) = (self.file(table), (*place.offset()).try_into()) {
            let _ = posix_fadvise(&*file, start, place.size().into(), POSIX_FADV_WILLNEED);
        }
    }

    fn file(&self, table: &Table) -> io::Result<Arc<File>> {
        let id = (self.tree, table.id()).into();
        if let Some(file) = self.open.as_ref().and_then(|open| open.access_for_table(&id)) {
            return Ok(file);
        }
        let file = Arc::new(File::open(&*table.path)?);
        self.open.iter().for_each(|open| open.insert_for_table(id, Arc::clone(&file)));
        Ok(file)
    }
}
