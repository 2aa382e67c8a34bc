//! Charts of measurements over time, as plain data.

use serde::{Deserialize, Serialize};

/// A line chart whose lines share one y-axis.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Chart {
    /// The measured quantity with its unit.
    pub title: String,
    /// An upper limit for the values, drawn as a dashed line.
    pub limit: Option<f64>,
    pub lines: Vec<ChartLine>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ChartLine {
    pub name: String,
    /// Time in microseconds and value, sorted by time; `None` leaves a gap in the line.
    pub points: Vec<(u64, Option<f64>)>,
}

// `Eq` holds despite the `f64` fields, because measurements are never NaN.
impl Eq for Chart {}
impl Eq for ChartLine {}
