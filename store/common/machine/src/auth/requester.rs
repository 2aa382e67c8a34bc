//! Identifies who sent a command or a read: a client or a member.

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Requester {
    /// A client without credentials.
    #[default]
    Anonymous,
    User {
        name: String,
        /// The auth revision at which the credentials were checked. Permissions may have changed since then.
        auth_revision: u64,
    },
    /// A cluster member acting on its own behalf: it publishes its attributes, revokes expired leases, and compacts
    /// automatically.
    Member,
}
