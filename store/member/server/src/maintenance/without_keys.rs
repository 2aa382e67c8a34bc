//! Lets a backup read the users and their password hashes without downloading all keys.

use detcd_replica::SnapshotFile;
use detcd_runtime::Runtime;
use tonic::Request;

pub(super) fn is_asked<R: Runtime, T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(SnapshotFile::<R>::WITHOUT_KEYS)
}
