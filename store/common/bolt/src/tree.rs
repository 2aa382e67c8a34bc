//! Builds a tree from keys in ascending order. A [`Sink`] assigns the page numbers and receives each page as soon as it
//! is full, so the tree is never in memory as a whole.
//!
//! The same code runs twice: first to assign the page numbers, and then to write the pages.

use bytes::BytesMut;

use crate::layout::Bounds;
use crate::page::{
    BRANCH, BUCKET, BUCKET_BYTES, ELEMENT_BYTES, HEADER_BYTES, Header, LEAF, WRITTEN_BYTES,
};

/// The allowed average of unused bytes per page. A node that would waste more is extended with an overflow page and
/// takes further elements. Only the last node of each tree level may exceed this limit.
const UNUSED_BYTES_MAX: usize = 128;

/// An upper bound on the number of pages of a tree whose content is within `bounds`.
pub(crate) fn pages_max(bounds: Bounds) -> u64 {
    let level = |elements: u64, bytes: u64| {
        let filled = (WRITTEN_BYTES - UNUSED_BYTES_MAX - HEADER_BYTES) as u64;
        (elements * ELEMENT_BYTES as u64 + bytes) / filled + 1
    };
    let mut total = level(bounds.entries, bounds.bytes);
    let mut children = total.min(bounds.entries);
    while children > 1 {
        let pages = level(children, children * bounds.key_bytes);
        total += pages;
        children = pages.min(children.div_ceil(2));
    }
    total
}

/// Receives finished pages.
pub(crate) trait Sink {
    /// Whether [`take`](Self::take) encodes pages. If false, the page builder does not store keys and values, only
    /// their lengths.
    const ENCODES: bool;

    fn next_page(&self) -> u64;
    /// Takes the next page with its overflow pages.
    fn take(&mut self, page: &PageBuilder);
}

/// Collects the elements of a page until the page is full.
#[derive(Debug)]
pub(crate) struct PageBuilder {
    is_leaf: bool,
    /// For each element: the flags (leaf) or child page (branch), and the lengths of key and value.
    elements: Vec<(u64, usize, usize)>,
    /// Concatenated keys and values, if the sink encodes the page.
    data: Vec<u8>,
    data_len: usize,
    first_key: Vec<u8>,
}

impl PageBuilder {
    fn new(is_leaf: bool) -> Self {
        Self { is_leaf, elements: Vec::new(), data: Vec::new(), data_len: 0, first_key: Vec::new() }
    }

    fn bytes(&self) -> usize {
        HEADER_BYTES + self.elements.len() * ELEMENT_BYTES + self.data_len
    }

    fn has_room(&self, key: &[u8], value: &[u8]) -> bool {
        let more = ELEMENT_BYTES + key.len() + value.len();
        // A branch page needs two children. With one, the levels would never narrow down to a single root.
        let elements_min = if self.is_leaf { 1 } else { 2 };
        let pages = self.bytes().div_ceil(WRITTEN_BYTES);
        let unused = pages * WRITTEN_BYTES - self.bytes();
        self.elements.len() < elements_min || more <= unused || unused > pages * UNUSED_BYTES_MAX
    }

    fn push<S: Sink>(&mut self, mark: u64, key: &[u8], value: &[u8]) {
        if self.elements.is_empty() {
            self.first_key.clear();
            self.first_key.extend_from_slice(key);
        }
        self.elements.push((mark, key.len(), value.len()));
        if S::ENCODES {
            self.data.extend_from_slice(key);
            self.data.extend_from_slice(value);
        }
        self.data_len += key.len() + value.len();
    }

    fn clear(&mut self) {
        self.elements.clear();
        self.data.clear();
        self.data_len = 0;
    }

    /// The number of pages, including overflow pages.
    pub(crate) fn pages(&self) -> u64 {
        self.bytes().div_ceil(WRITTEN_BYTES) as u64
    }

    /// Appends the bytes of the page with its overflow pages to `out`.
    pub(crate) fn encode(&self, id: u64, out: &mut BytesMut) {
        let pages = self.pages();
        let end = out.len() + usize::try_from(pages).unwrap_or(1) * WRITTEN_BYTES;
        out.reserve(end - out.len());
        let header = Header {
            id,
            flags: if self.is_leaf { LEAF } else { BRANCH },
            count: u16::try_from(self.elements.len()).expect("an element takes 16 bytes of a page"),
            overflow: u32::try_from(pages - 1).expect("values are far smaller than 16 TiB"),
        };
        out.extend_from_slice(&header.encode());
        let short = |len: usize| u32::try_from(len).expect("values are smaller than 4 GiB");
        let mut behind = self.elements.len() * ELEMENT_BYTES;
        for (mark, key, value) in &self.elements {
            // The offset is relative to the element.
            let position = short(behind).to_le_bytes();
            if self.is_leaf {
                let flags = u32::try_from(*mark).expect("a leaf's mark is a flag");
                out.extend_from_slice(&flags.to_le_bytes());
                out.extend_from_slice(&position);
                out.extend_from_slice(&short(*key).to_le_bytes());
                out.extend_from_slice(&short(*value).to_le_bytes());
            } else {
                out.extend_from_slice(&position);
                out.extend_from_slice(&short(*key).to_le_bytes());
                out.extend_from_slice(&mark.to_le_bytes());
            }
            behind = behind - ELEMENT_BYTES + key + value;
        }
        out.extend_from_slice(&self.data);
        out.resize(end, 0);
    }
}

/// A B+ tree under construction. It holds one partly filled page per level, starting with the leaf level.
#[derive(Debug)]
pub(crate) struct Tree {
    levels: Vec<PageBuilder>,
}

impl Tree {
    pub(crate) fn new() -> Self {
        Self { levels: vec![PageBuilder::new(true)] }
    }

    /// `key` must be greater than all earlier keys.
    pub(crate) fn put(&mut self, sink: &mut impl Sink, key: &[u8], value: &[u8]) {
        self.add(sink, 0, key, value);
    }

    /// Adds a bucket whose tree has the root page `root`.
    pub(crate) fn put_bucket(&mut self, sink: &mut impl Sink, name: &[u8], root: u64) {
        let mut value = [0; BUCKET_BYTES];
        value[..8].copy_from_slice(&root.to_le_bytes());
        self.add(sink, u64::from(BUCKET), name, &value);
    }

    fn add<S: Sink>(&mut self, sink: &mut S, flags: u64, key: &[u8], value: &[u8]) {
        if !self.levels[0].has_room(key, value) {
            self.emit(sink, 0);
        }
        self.levels[0].push::<S>(flags, key, value);
    }

    /// Finishes the page of a level, and adds its first key to the level above.
    fn emit<S: Sink>(&mut self, sink: &mut S, level: usize) {
        let id = sink.next_page();
        sink.take(&self.levels[level]);
        let first_key = std::mem::take(&mut self.levels[level].first_key);
        self.levels[level].clear();
        if self.levels.len() == level + 1 {
            self.levels.push(PageBuilder::new(false));
        }
        if !self.levels[level + 1].has_room(&first_key, b"") {
            self.emit(sink, level + 1);
        }
        self.levels[level + 1].push::<S>(id, &first_key, b"");
    }

    /// Finishes the remaining pages and returns the number of the root page.
    pub(crate) fn finish(mut self, sink: &mut impl Sink) -> u64 {
        let mut level = 0;
        loop {
            if level + 1 == self.levels.len() {
                let id = sink.next_page();
                sink.take(&self.levels[level]);
                return id;
            }
            self.emit(sink, level);
            level += 1;
        }
    }
}
