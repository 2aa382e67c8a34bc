//! A client for all services over one gRPC channel.

use bytes::Bytes;
use http::Uri;
use tonic::body::Body;
use tonic::client::GrpcService;
use tonic::codegen::StdError;

use crate::etcdserverpb::auth_client::AuthClient;
use crate::etcdserverpb::cluster_client::ClusterClient;
use crate::etcdserverpb::kv_client::KvClient;
use crate::etcdserverpb::lease_client::LeaseClient;
use crate::etcdserverpb::maintenance_client::MaintenanceClient;
use crate::etcdserverpb::watch_client::WatchClient;
use crate::health::health_client::HealthClient;
use crate::v3electionpb::election_client::ElectionClient;
use crate::v3lockpb::lock_client::LockClient;

/// Maximum size of a sent or received message: `i32::MAX`, as in etcd's client.
pub const MESSAGE_BYTES_MAX: usize = (1 << 31) - 1;

/// A client over a gRPC channel.
///
/// Creating a service's client is cheap, so a new one can be created for each call.
#[derive(Debug, Clone)]
pub struct Client<T> {
    channel: T,
    origin: Uri,
}

macro_rules! services {
    ($($(#[$doc:meta])* $name:ident: $client:ident;)*) => {
        impl<T> Client<T>
        where
            T: GrpcService<Body> + Clone,
            T::Error: Into<StdError>,
            T::ResponseBody: http_body::Body<Data = Bytes> + Send + 'static,
            <T::ResponseBody as http_body::Body>::Error: Into<StdError> + Send,
        {
            $(
                $(#[$doc])*
                pub fn $name(&self) -> $client<T> {
                    $client::with_origin(self.channel.clone(), self.origin.clone())
                        .max_decoding_message_size(MESSAGE_BYTES_MAX)
                        .max_encoding_message_size(MESSAGE_BYTES_MAX)
                }
            )*
        }
    };
}

services! {
    kv: KvClient;
    watch: WatchClient;
    lease: LeaseClient;
    cluster: ClusterClient;
    maintenance: MaintenanceClient;
    auth: AuthClient;
    lock: LockClient;
    election: ElectionClient;
    health: HealthClient;
}

impl<T> Client<T> {
    /// Every request carries the scheme and authority of `origin`.
    pub fn new(channel: T, origin: Uri) -> Self {
        Self { channel, origin }
    }
}
