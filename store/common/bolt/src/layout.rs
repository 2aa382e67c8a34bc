//! Computes a file's size and root page before it is written, because the meta pages at its start contain both.

use crate::tree::{self, PageBuilder, Sink, Tree};

/// The number of reserved pages at the start of a file: two meta pages.
pub(crate) const PAGES_FIRST: u64 = 2;

/// Computes the layout of a file. All buckets and their keys must come in ascending order.
#[derive(Debug)]
pub struct Layout {
    pages: PageCount,
    bucket: Option<(Vec<u8>, Tree)>,
    roots: Vec<(Vec<u8>, u64)>,
}

/// Upper bounds for the content of a bucket.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    pub entries: u64,
    /// The total size of all keys and values.
    pub bytes: u64,
    /// The size of the longest key.
    pub key_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The first page of the top-level tree, which ends the file.
    pub(crate) top: u64,
    pub(crate) root: u64,
    pub(crate) end: u64,
}

#[derive(Debug)]
struct PageCount(u64);

impl Sink for PageCount {
    const ENCODES: bool = false;

    fn next_page(&self) -> u64 {
        self.0
    }

    fn take(&mut self, page: &PageBuilder) {
        self.0 += page.pages();
    }
}

impl Default for Layout {
    fn default() -> Self {
        Self::new()
    }
}

impl Layout {
    pub fn new() -> Self {
        Self { pages: PageCount(PAGES_FIRST), bucket: None, roots: Vec::new() }
    }

    /// Begins the next bucket.
    ///
    /// # Panics
    ///
    /// If `name` is not greater than the name of the previous bucket.
    pub fn bucket(&mut self, name: &[u8]) {
        self.end_bucket();
        let last = self.roots.last().map(|(name, _)| name.as_slice());
        assert!(last.is_none_or(|last| last < name), "the bucket {name:?} is out of order");
        self.bucket = Some((name.to_vec(), Tree::new()));
    }

    /// Adds the next bucket and reserves enough pages for any content within `bounds`. Unused ones become free pages.
    pub fn reserve(&mut self, name: &[u8], bounds: Bounds) {
        self.bucket(name);
        self.end_bucket();
        // Subtract the one page that `end_bucket` has already counted for the empty bucket.
        self.pages.0 += tree::pages_max(bounds) - 1;
    }

    /// Adds the next key of the bucket.
    ///
    /// # Panics
    ///
    /// If [`bucket`](Self::bucket) was not called before.
    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        let (_, tree) = self.bucket.as_mut().expect("a bucket was begun");
        tree.put(&mut self.pages, key, value);
    }

    fn end_bucket(&mut self) {
        if let Some((name, tree)) = self.bucket.take() {
            let root = tree.finish(&mut self.pages);
            self.roots.push((name, root));
        }
    }

    pub(crate) fn finish(mut self) -> Plan {
        self.end_bucket();
        let first = self.pages.0;
        let mut top = Tree::new();
        for (name, root) in &self.roots {
            top.put_bucket(&mut self.pages, name, *root);
        }
        let root = top.finish(&mut self.pages);
        Plan { top: first, root, end: self.pages.0 }
    }
}
