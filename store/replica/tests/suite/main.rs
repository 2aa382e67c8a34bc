//! Tests of the calls between members in a simulated cluster.

mod leaderless;
mod operator;
mod peer_messages;
mod quota;
mod split_clusters;
