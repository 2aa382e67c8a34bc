//! Tests that written files can be read back, that damaged files never cause a panic, and that a file of a real etcd
//! can be read.

use std::collections::BTreeMap;

use detcd_bolt::{Bounds, Database, Error, Layout, PAGE_BYTES, Writer};
use proptest::prelude::*;

type Content = BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, Vec<u8>>>;

fn write(content: &Content) -> Vec<u8> {
    let mut layout = Layout::new();
    for (name, entries) in content {
        layout.bucket(name);
        entries.iter().for_each(|(key, value)| layout.put(key, value));
    }
    write_as(layout, content)
}

fn write_reserved(content: &Content, spare_bytes: u64) -> Vec<u8> {
    let mut layout = Layout::new();
    for (name, entries) in content {
        let bytes: usize = entries.iter().map(|(key, value)| key.len() + value.len()).sum();
        let key_bytes = entries.keys().map(Vec::len).max().unwrap_or(0) as u64;
        let (entries, bytes) = (entries.len() as u64, bytes as u64 + spare_bytes);
        layout.reserve(name, Bounds { entries, bytes, key_bytes });
    }
    write_as(layout, content)
}

fn write_as(layout: Layout, content: &Content) -> Vec<u8> {
    let mut writer = Writer::new(layout);
    let total = writer.total_bytes();
    let mut file = Vec::new();
    for (name, entries) in content {
        writer.bucket(name);
        for (key, value) in entries {
            writer.put(key, value);
            if writer.ready_bytes() > 3 * PAGE_BYTES {
                file.extend(writer.drain(1000));
            }
        }
    }
    writer.finish();
    while writer.ready_bytes() > 0 {
        file.extend(writer.drain(PAGE_BYTES + 1));
    }
    assert_eq!(file.len() as u64, total);
    assert_eq!(file.len() % PAGE_BYTES, 0);
    file
}

fn read(file: &[u8]) -> Result<Content, Error> {
    let source = file;
    let database = Database::open(&source)?;
    let mut content = Content::new();
    for (name, bucket) in database.buckets()? {
        let mut entries = database.entries(&bucket)?;
        let found = content.entry(name).or_default();
        while let Some((key, value)) = entries.next()? {
            found.insert(key.to_vec(), value.to_vec());
        }
    }
    Ok(content)
}

fn numbered(count: u32, value: &[u8]) -> Content {
    let entries = (0..count).map(|n| (n.to_be_bytes().to_vec(), value.to_vec())).collect();
    Content::from([(b"key".to_vec(), entries)])
}

fn content() -> impl Strategy<Value = Content> {
    let key = prop::collection::vec(any::<u8>(), 1..40);
    let value = prop_oneof![
        8 => prop::collection::vec(any::<u8>(), 0..200),
        1 => prop::collection::vec(any::<u8>(), 3000..20_000),
    ];
    let entries = prop::collection::btree_map(key, value, 0..120);
    prop::collection::btree_map(prop::collection::vec(any::<u8>(), 1..10), entries, 0..5)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn what_is_written_is_read_back(content in content()) {
        prop_assert_eq!(read(&write(&content)).unwrap(), content);
    }

    #[test]
    fn reserved_buckets_are_read_back(content in content(), spare_pages in 0..4u64) {
        prop_assert_eq!(read(&write_reserved(&content, spare_pages * 4096)).unwrap(), content);
    }

    #[test]
    fn reading_a_damaged_file_never_panics(
        content in content(),
        damage in prop::collection::vec((any::<u32>(), any::<u8>()), 1..30),
        cut in any::<Option<u32>>(),
    ) {
        let mut file = write(&content);
        for (at, byte) in damage {
            // Most damage hits the beginning of a page, which contains the header and the page numbers of the first
            // children.
            let page = at as usize % (file.len() / PAGE_BYTES);
            let offset = (at >> 16) as usize % if at % 3 == 0 { PAGE_BYTES } else { 64 };
            file[page * PAGE_BYTES + offset] = byte;
        }
        if let Some(cut) = cut {
            file.truncate(cut as usize % (file.len() + 1));
        }
        let _ = read(&file);
    }

    #[test]
    fn arbitrary_bytes_never_panic(file in prop::collection::vec(any::<u8>(), 0..10_000)) {
        prop_assert!(read(&file).is_err());
    }
}

#[test]
fn trees_of_several_levels_and_values_of_many_pages_are_read_back() {
    for (count, size) in [(0, 40), (1, 40), (100, 40), (10_000, 40), (200_000, 40), (3, 1_500_000)]
    {
        let content = numbered(count, &Vec::from_iter((b'0'..=b'9').cycle().take(size)));
        assert_eq!(read(&write(&content)).unwrap(), content);
    }
}

#[test]
fn a_reserved_bucket_wastes_little_for_any_size_of_values() {
    // A value of 3,932 bytes is the worst case: it leaves 128 bytes of each page unused, the most that is allowed.
    for size in [0, 256, 2_100, 3_931, 3_932, 4_076, 4_100, 200_000] {
        let content = numbered(2_000_000 / (20 + size), &vec![7; size as usize]);
        let file = write_reserved(&content, 0);
        assert!(file.len() < 2_120_000, "{} bytes for values of {size} bytes", file.len());
        assert_eq!(read(&file).unwrap(), content);
    }
}

#[test]
fn keys_larger_than_a_page_are_read_back() {
    for count in [2, 3, 50] {
        let entries = (0..count).map(|n| (vec![n; PAGE_BYTES + 1], vec![n])).collect();
        let content = Content::from([(b"authUsers".to_vec(), entries)]);
        assert_eq!(read(&write(&content)).unwrap(), content);
    }
}

#[test]
fn one_valid_meta_page_is_enough() {
    let content = numbered(10, b"v");
    let file = write(&content);
    for page in [0, 1] {
        let mut damaged = file.clone();
        damaged[page * PAGE_BYTES + 40] ^= 1;
        assert_eq!(read(&damaged).unwrap(), content);
    }
    let mut damaged = file;
    damaged[40] ^= 1;
    damaged[PAGE_BYTES + 40] ^= 1;
    assert!(matches!(read(&damaged), Err(Error::NotABoltFile)));
}

#[test]
fn a_cycle_in_the_tree_is_an_error() {
    let content = numbered(10_000, b"value");
    let mut file = write(&content);
    // Creates cycles: every child pointer of a branch page is set to that page itself.
    for page in 3..file.len() / PAGE_BYTES {
        let at = page * PAGE_BYTES;
        if file[at + 8] == 1 {
            let children = u16::from_le_bytes([file[at + 10], file[at + 11]]);
            for child in 0..usize::from(children) {
                let id = at + 16 + child * 16 + 8;
                file[id..id + 8].copy_from_slice(&(page as u64).to_le_bytes());
            }
        }
    }
    assert!(matches!(read(&file), Err(Error::Page { .. })));
}

/// A snapshot that a real etcd 3.6.14 saved.
#[test]
fn a_file_of_etcd_is_read() {
    let file = include_bytes!("etcd-3.6.14.db");
    let found = read(file).unwrap();
    let names: Vec<&str> = found.keys().map(|name| std::str::from_utf8(name).unwrap()).collect();
    let expected = "alarm auth authRoles authUsers cluster key lease members members_removed meta";
    assert_eq!(names.join(" "), expected);
    assert_eq!(found[&b"authUsers"[..]].keys().collect::<Vec<_>>(), [b"u"]);
    assert_eq!(found[&b"lease"[..]].len(), 1);
    assert_eq!(found[&b"meta"[..]][&b"storageVersion"[..]], b"3.6.0");
    let (last, _) = found[&b"key"[..]].last_key_value().unwrap();
    assert_eq!(last[..8], 207i64.to_be_bytes());
}
