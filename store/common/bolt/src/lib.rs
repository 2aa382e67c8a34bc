//! Reads and writes files of bbolt, the database in which etcd keeps its state.
//!
//! A file consists of pages. The first two are meta pages, and the newer valid one names the root page of the top-level
//! tree. This tree maps the name of each bucket to the root page of the bucket's own tree, or directly to the only page
//! of a small bucket. A branch page contains the first key and the page number of each child page. A leaf page contains
//! keys and values. Content that does not fit into one page continues in overflow pages after it.
//!
//! [`Database`] reads through [`ReadAt`] and trusts nothing: a damaged file causes an error, never a panic or an
//! endless loop. [`Layout`] computes the size of a new file, and [`Writer`] then produces the bytes from front to back.
//! Both need memory for only one page at each level of a tree.
//!
//! Keys and values are opaque bytes here. The caller interprets etcd's buckets.

mod error;
mod layout;
mod page;
mod read;
mod tree;
mod walk;
mod write;

pub use error::Error;
pub use layout::{Bounds, Layout};
pub use read::{Bucket, Database, ReadAt};
pub use walk::{Entries, Entry};
pub use write::Writer;

/// The page size in bytes of the files that [`Writer`] produces.
pub const PAGE_BYTES: usize = page::WRITTEN_BYTES;
