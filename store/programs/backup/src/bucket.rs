//! Files under one prefix of an S3 bucket.

use std::fs::File;
use std::future::ready;
use std::io::{self, Read as _, Write as _};
use std::path::Path;

use bytes::Bytes;
use detcd_backup_policy::is_plain;
use detcd_ctl::environment::variables;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::AmazonS3;
use object_store::path::Path as ObjectPath;
use object_store::{Error, MultipartUpload, ObjectStore as _, ObjectStoreExt as _};

use crate::location::or_absent;
use crate::s3_settings::S3Flags;

const PART_BYTES_MIN: u64 = 8 << 20;
/// The maximum number of parts that S3 accepts in one multipart upload.
const PARTS_MAX: u64 = 10_000;
/// S3's limit for an object's name.
const NAME_BYTES_MAX: usize = 1024;
const FAILED_REMOVALS_MAX: usize = 16;

pub(crate) struct Bucket {
    store: AmazonS3,
    prefix: ObjectPath,
}

impl Bucket {
    /// `address` is `BUCKET` or `BUCKET/PREFIX`. Sends no request.
    pub(crate) fn new(address: &str, flags: &S3Flags) -> Result<Self, String> {
        let (bucket, prefix) = address.split_once('/').unwrap_or((address, ""));
        if address.len() > NAME_BYTES_MAX {
            return Err(format!("the S3 location is longer than {NAME_BYTES_MAX} bytes"));
        }
        if !is_plain(bucket) {
            return Err(format!("{bucket:?} is not a bucket name; use s3://BUCKET/PREFIX"));
        }
        let prefix = ObjectPath::parse(prefix).map_err(|error| error.to_string())?;
        let store = flags.builder(variables())?.with_bucket_name(bucket).build();
        Ok(Self { store: store.map_err(|error| explained(error).to_string())?, prefix })
    }

    /// Returns the name and size of each file.
    pub(crate) async fn files(&self) -> io::Result<Vec<(String, u64)>> {
        let listed = self.store.list_with_delimiter(Some(&self.prefix)).await.map_err(explained)?;
        let objects = listed.objects.into_iter();
        Ok(objects
            .filter_map(|object| Some((object.location.filename()?.to_owned(), object.size)))
            .collect())
    }

    /// Uploads a large file in parts, with only one part in memory at a time. The object becomes visible in the bucket
    /// only when the upload is complete.
    pub(crate) async fn upload(&self, from: &Path, name: &str) -> io::Result<()> {
        let file = File::open(from)?;
        if file.metadata()?.len() <= PART_BYTES_MIN {
            return self.write(name, std::fs::read(from)?.into()).await;
        }
        let mut upload = self.store.put_multipart(&self.object(name)).await.map_err(explained)?;
        let sent = send_parts(&file, &mut *upload).await;
        if sent.is_err() {
            // Report the original error, even if the parts cannot be removed.
            let _ = upload.abort().await;
        }
        sent
    }

    pub(crate) async fn download(&self, name: &str, to: &Path) -> io::Result<()> {
        let mut chunks = self.store.get(&self.object(name)).await.map_err(explained)?.into_stream();
        let mut file = File::create(to)?;
        while let Some(chunk) = chunks.try_next().await.map_err(explained)? {
            file.write_all(&chunk)?;
        }
        Ok(())
    }

    pub(crate) async fn remove(&self, name: &str) -> io::Result<()> {
        self.store.delete(&self.object(name)).await.map_err(explained)
    }

    /// Goes on after a failure, but not for long, because the server may refuse all removals slowly.
    pub(crate) async fn remove_all(&self, names: &[String]) -> io::Result<()> {
        let objects: Vec<_> = names.iter().map(|name| Ok(self.object(name))).collect();
        let removals = self.store.delete_stream(stream::iter(objects).boxed());
        let failures =
            removals.filter_map(|it| ready(or_absent(it.map(drop).map_err(explained)).err()));
        let failures: Vec<_> = failures.take(FAILED_REMOVALS_MAX).collect().await;
        failures.into_iter().next().map_or(Ok(()), Err)
    }

    pub(crate) async fn version(&self, name: &str) -> io::Result<String> {
        let object = self.store.head(&self.object(name)).await.map_err(explained)?;
        Ok(format!("{:?} {} {}", object.e_tag, object.size, object.last_modified))
    }

    pub(crate) async fn read(&self, name: &str) -> io::Result<Bytes> {
        let object = self.store.get(&self.object(name)).await.map_err(explained)?;
        object.bytes().await.map_err(explained)
    }

    pub(crate) async fn write(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.store.put(&self.object(name), content.into()).await.map(drop).map_err(explained)
    }

    pub(crate) async fn folders(&self) -> io::Result<Vec<String>> {
        let listed = self.store.list_with_delimiter(Some(&self.prefix)).await.map_err(explained)?;
        Ok(listed.common_prefixes.iter().filter_map(|it| Some(it.filename()?.to_owned())).collect())
    }

    pub(crate) fn folder(&self, name: &str) -> Self {
        Self { store: self.store.clone(), prefix: self.object(name) }
    }

    fn object(&self, name: &str) -> ObjectPath {
        self.prefix.parts().chain([name.into()]).collect()
    }
}

async fn send_parts(file: &File, upload: &mut dyn MultipartUpload) -> io::Result<()> {
    let bytes = file.metadata()?.len();
    let part_bytes = bytes.div_ceil(PARTS_MAX).max(PART_BYTES_MIN);
    for _ in 0..bytes.div_ceil(part_bytes) {
        let mut part = Vec::new();
        file.take(part_bytes).read_to_end(&mut part)?;
        upload.put_part(part.into()).await.map_err(explained)?;
    }
    upload.complete().await.map(drop).map_err(explained)
}

/// Keeps only the root cause, such as a refused connection, which `object_store`'s own message omits.
fn explained(error: Error) -> io::Error {
    let kind = match error {
        Error::NotFound { .. } => io::ErrorKind::NotFound,
        Error::Precondition { .. } | Error::AlreadyExists { .. } => io::ErrorKind::AlreadyExists,
        _ => io::ErrorKind::Other,
    };
    let mut cause: &dyn std::error::Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    // The message includes the server's response, which may contain line breaks or other control characters.
    io::Error::new(kind, cause.to_string().replace(char::is_control, " "))
}
