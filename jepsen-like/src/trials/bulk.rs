//! Large values, which careless clients read and damage hits.

use jepsen_like::dice::Dice;
use jepsen_like::history::{Blob, DeleteRangeRequest, Request};
use rand::distr::Alphanumeric;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::clients::{Clients, PATIENCE, eventually, put};

/// The ranges of the ordinary clients begin after these keys.
pub(super) const PREFIX: &str = "bulk/";
pub(super) const END: &str = "bulk0";
const ROWS: usize = 128;
/// A value exceeds a block, so no two rows share one.
const VALUE_BYTES: usize = 128 << 10;
const MARK_BYTES: usize = 32;

#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) key: Blob,
    /// The unique beginning of the value. LZ4 cannot shorten the value, so a segment contains these bytes.
    pub(crate) mark: Vec<u8>,
}

#[derive(Debug)]
pub(crate) struct Bulk(Vec<Row>);

impl Bulk {
    pub(crate) async fn write(clients: &Clients) -> Result<Self, String> {
        let mut session = clients.session();
        let mut rows = Vec::new();
        for _ in 0..ROWS {
            let attempt = async || {
                // Each attempt has its own key, because an unanswered put may take effect later.
                let op = clients.recorder.new_op();
                let key = Blob::from(format!("{PREFIX}{op}").as_str());
                let letters = StdRng::seed_from_u64(op).sample_iter(Alphanumeric);
                let value: Vec<u8> = letters.take(VALUE_BYTES).collect();
                let mark = value[..MARK_BYTES].to_vec();
                session.call_as(op, 1, put(&key, value.into()), PATIENCE).await?;
                Some(Row { key, mark })
            };
            rows.push(eventually("member 1 stores no large value", attempt).await?);
        }
        Ok(Self(rows))
    }

    /// Draws different rows. They are never neighbours, because small rows between two neighbours can share a block
    /// with either.
    pub(crate) fn draw(&self, dice: &mut Dice) -> Vec<Row> {
        dice.shuffled(self.0.iter().step_by(2).cloned().collect())
    }

    /// Without this, each final read of the round would add all values to the history.
    pub(crate) async fn delete(self, clients: &Clients) -> Result<(), String> {
        let mut session = clients.session();
        for Row { key, .. } in self.0 {
            let request = Request::DeleteRange(DeleteRangeRequest { key, ..Default::default() });
            let attempt = async || session.call(1, request.clone(), PATIENCE).await;
            eventually("member 1 deletes no large value", attempt).await?;
        }
        Ok(())
    }
}
