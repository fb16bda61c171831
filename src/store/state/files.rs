//! Reads blocks of tables past the block cache.

use lsm_tree::table::block::BlockType;
use lsm_tree::table::{Block, BlockHandle, DataBlock};
use lsm_tree::{AbstractTree, CompressionType, DescriptorTable, Table, TreeId};
use nix::fcntl::{PosixFadviseAdvice::POSIX_FADV_WILLNEED, posix_fadvise};
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use std::fs::File;
use std::io::{self, IoSliceMut};
use std::sync::Arc;

/// The files of a tree's tables.
#[derive(Clone)]
pub(super) struct Files {
    tree: TreeId,
    /// lsm-tree's own, so that all count against one limit, and each is closed with its table.
    open: Option<Arc<DescriptorTable>>,
}

/// Why a block was not at hand.
pub(super) enum Unread {
    OnDisk,
    /// The file system cannot tell, or an ordinary read will say what is wrong.
    Unknown,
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

    /// A block of rows, if the kernel has it in its cache. With `RWF_NOWAIT` a read brings what is there, or else
    /// `EAGAIN`; on Linux 5.9 and 5.10 it may bring nothing (readv(2)).
    pub(super) fn read_at_hand(
        &self,
        table: &Table,
        place: BlockHandle,
        buffer: &mut Vec<u8>,
    ) -> Result<DataBlock, Unread> {
        let file = self.file(table).map_err(|_| Unread::Unknown)?;
        buffer.resize(place.size() as usize, 0);
        let read = preadv2(
            &*file,
            &mut [IoSliceMut::new(buffer)],
            *place.offset(),
            ReadWriteFlags::NOWAIT,
        );
        match read {
            Ok(bytes) if bytes == buffer.len() => {}
            Ok(_) | Err(Errno::AGAIN) => return Err(Unread::OnDisk),
            Err(_) => return Err(Unread::Unknown),
        }
        match Block::from_reader(&mut &buffer[..], table.metadata.data_block_compression) {
            Ok(block) if block.header.block_type == BlockType::Data => Ok(DataBlock::new(block)),
            _ => Err(Unread::Unknown),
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
