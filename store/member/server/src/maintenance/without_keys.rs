//! Lets a backup read the users and their password hashes without downloading all keys.

use detcd_replica::SnapshotFile;
use detcd_runtime::Runtime;
use tonic::Request;

pub(super) fn if_asked<R: Runtime, T>(
    file: SnapshotFile<R>,
    request: &Request<T>,
) -> SnapshotFile<R> {
    let is_asked = request.metadata().contains_key(SnapshotFile::<R>::WITHOUT_KEYS);
    if is_asked { file.without_keys() } else { file }
}
