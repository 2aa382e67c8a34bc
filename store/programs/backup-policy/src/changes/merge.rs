//! Writes the state of a moment as a snapshot file, which the usual restore then checks and converts.

use std::collections::BTreeMap;
use std::io::Write;

use aws_lc_rs::digest::{Context, SHA256};
use detcd_api::leasepb::Lease;
use detcd_bolt::{Database, Layout, Writer};
use detcd_etcd_format::{RowKey, encode_row};
use detcd_machine::Revision;
use prost::Message as _;

use super::Replay;
use super::replay::Metadata;
use super::summary::AUTH_BUCKETS;

const ROWS: &[u8] = b"key";
const PIECE_BYTES: usize = 1 << 20;

type Buckets = BTreeMap<Vec<u8>, BTreeMap<Vec<u8>, Vec<u8>>>;
type Put<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), String>;

impl Replay<'_> {
    /// Checks all files before it writes the first byte. The same route always gives the same bytes.
    pub fn write_snapshot(&self, to: &mut dyn Write) -> Result<(), String> {
        let metadata = self.run(&mut |_, _| Ok(()))?;
        let buckets = self.small_buckets(metadata).map_err(|error| error.to_string())?;

        let mut layout = Layout::new();
        for name in buckets.keys() {
            layout.bucket(name);
            self.entries(&buckets, name, &mut |key, value| {
                layout.put(key, value);
                Ok(())
            })?;
        }

        let (mut writer, mut hash) = (Writer::new(layout), Context::new(&SHA256));
        let failed = |error| format!("cannot write the snapshot of the moment: {error}");
        let mut drain = |writer: &mut Writer, bytes_left| {
            while writer.ready_bytes() > bytes_left {
                let piece = writer.drain(PIECE_BYTES);
                hash.update(&piece);
                to.write_all(&piece).map_err(failed)?;
            }
            Ok(())
        };
        for name in buckets.keys() {
            writer.bucket(name);
            self.entries(&buckets, name, &mut |key, value| {
                writer.put(key, value);
                drain(&mut writer, PIECE_BYTES)
            })?;
        }
        writer.finish();
        drain(&mut writer, 0)?;
        to.write_all(hash.finish().as_ref()).map_err(failed)
    }

    /// All buckets of the new file, but without the rows.
    fn small_buckets(&self, metadata: Metadata) -> Result<Buckets, detcd_bolt::Error> {
        let (database, mut buckets) = (Database::open(self.snapshot)?, Buckets::new());
        for (name, bucket) in database.buckets()? {
            let is_replaced =
                name == ROWS || (metadata.users.is_some() && AUTH_BUCKETS.contains(&&name[..]));
            let (copy, mut entries) =
                (buckets.entry(name).or_default(), database.entries(&bucket)?);
            while !is_replaced && let Some((key, value)) = entries.next()? {
                copy.insert(key.to_vec(), value.to_vec());
            }
        }
        for entry in metadata.users.unwrap_or_default().entries {
            buckets.entry(entry.bucket).or_default().insert(entry.key, entry.value);
        }
        let leases = metadata.leases.into_iter().map(|(id, ttl)| {
            (id.to_be_bytes().to_vec(), Lease { id, ttl, remaining_ttl: 0 }.encode_to_vec())
        });
        buckets.insert(b"lease".to_vec(), leases.collect());
        Ok(buckets)
    }

    fn entries(&self, buckets: &Buckets, name: &[u8], put: Put<'_>) -> Result<(), String> {
        if name != ROWS {
            return buckets[name].iter().try_for_each(|(key, value)| put(key, value));
        }
        let (mut key, mut value, mut newest) = (Vec::new(), Vec::new(), 1);
        self.run(&mut |place, row| {
            RowKey::of(place, row).encode(&mut key);
            encode_row(row, &mut value);
            put(&key, &value)?;
            key.clear();
            value.clear();
            newest = place.main;
            Ok(())
        })?;
        if newest < self.route.revision {
            // A bumped revision has no row, so an empty one records it.
            let revision = Revision { main: self.route.revision, sub: 0 };
            RowKey { revision, is_tombstone: false }.encode(&mut key);
            put(&key, &[])?;
        }
        Ok(())
    }
}
