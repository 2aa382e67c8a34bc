//! Produces the bytes of a file sequentially.

use bytes::{Bytes, BytesMut};

use crate::layout::{Layout, PAGES_FIRST, Plan};
use crate::page::{HEADER_BYTES, Header, META, META_BYTES, Meta, WRITTEN_BYTES};
use crate::tree::{PageBuilder, Sink, Tree};

/// As the freelist's page number, this value means that no freelist is stored. bbolt then finds the free pages by
/// scanning the file. etcd writes its files in the same way.
const NO_FREE_LIST: u64 = u64::MAX;

/// Produces the bytes of a file. The caller must pass the same buckets and keys as to the [`Layout`], in the same
/// order. The content of a reserved bucket must stay within its bounds.
///
/// Call [`drain`](Self::drain) regularly to limit the use of memory.
#[derive(Debug)]
pub struct Writer {
    plan: Plan,
    out: Out,
    bucket: Option<(Vec<u8>, Tree)>,
    roots: Vec<(Vec<u8>, u64)>,
    /// The size of the free pages that follow `out` after [`finish`](Self::finish).
    free_bytes: usize,
    /// The top-level tree, which follows the free pages.
    top: BytesMut,
}

#[derive(Debug)]
struct Out {
    next: u64,
    bytes: BytesMut,
}

impl Sink for Out {
    const ENCODES: bool = true;

    fn next_page(&self) -> u64 {
        self.next
    }

    fn take(&mut self, page: &PageBuilder) {
        page.encode(self.next, &mut self.bytes);
        self.next += page.pages();
    }
}

impl Writer {
    pub fn new(layout: Layout) -> Self {
        let plan = layout.finish();
        let mut bytes = BytesMut::new();
        // Both meta pages name the same tree. The second one has the higher transaction id, so it counts as newer.
        for id in 0..2 {
            bytes.extend_from_slice(&meta_page(id, &plan));
        }
        let out = Out { next: PAGES_FIRST, bytes };
        Self { plan, out, bucket: None, roots: Vec::new(), free_bytes: 0, top: BytesMut::new() }
    }

    /// The size of the finished file.
    pub fn total_bytes(&self) -> u64 {
        self.plan.end * WRITTEN_BYTES as u64
    }

    pub fn bucket(&mut self, name: &[u8]) {
        self.end_bucket();
        self.bucket = Some((name.to_vec(), Tree::new()));
    }

    /// Adds the next key of the bucket.
    ///
    /// # Panics
    ///
    /// If [`bucket`](Self::bucket) was not called before.
    pub fn put(&mut self, key: &[u8], value: &[u8]) {
        let (_, tree) = self.bucket.as_mut().expect("a bucket was begun");
        tree.put(&mut self.out, key, value);
    }

    pub fn ready_bytes(&self) -> usize {
        self.out.bytes.len() + self.free_bytes + self.top.len()
    }

    /// Removes and returns up to `bytes_max` of the finished bytes.
    pub fn drain(&mut self, bytes_max: usize) -> Bytes {
        let bytes = &mut self.out.bytes;
        let zeros = bytes_max.saturating_sub(bytes.len()).min(self.free_bytes);
        bytes.resize(bytes.len() + zeros, 0);
        self.free_bytes -= zeros;
        if self.free_bytes == 0 {
            bytes.extend_from_slice(&std::mem::take(&mut self.top));
        }
        bytes.split_to(bytes_max.min(bytes.len())).freeze()
    }

    fn end_bucket(&mut self) {
        if let Some((name, tree)) = self.bucket.take() {
            let root = tree.finish(&mut self.out);
            self.roots.push((name, root));
        }
    }

    /// Produces the remaining bytes.
    ///
    /// # Panics
    ///
    /// If the content does not fit the [`Layout`].
    pub fn finish(&mut self) {
        self.end_bucket();
        let free = self.plan.top.checked_sub(self.out.next).expect("the content fits the layout");
        self.free_bytes = free as usize * WRITTEN_BYTES;
        let (mut top, mut out) = (Tree::new(), Out { next: self.plan.top, bytes: BytesMut::new() });
        for (name, root) in std::mem::take(&mut self.roots) {
            top.put_bucket(&mut out, &name, root);
        }
        let root = top.finish(&mut out);
        assert_eq!((root, out.next), (self.plan.root, self.plan.end), "the buckets fit the layout");
        self.top = out.bytes;
    }
}

fn meta_page(id: u64, plan: &Plan) -> [u8; WRITTEN_BYTES] {
    let meta = Meta {
        page_bytes: u32::try_from(WRITTEN_BYTES).expect("a page is small"),
        root: plan.root,
        free_list: NO_FREE_LIST,
        end: plan.end,
        transaction: id,
    };
    let mut page = [0; WRITTEN_BYTES];
    page[..HEADER_BYTES]
        .copy_from_slice(&Header { id, flags: META, count: 0, overflow: 0 }.encode());
    page[HEADER_BYTES..HEADER_BYTES + META_BYTES].copy_from_slice(&meta.encode());
    page
}
