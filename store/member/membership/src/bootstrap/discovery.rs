//! Finds the founding members through keys in another cluster, by etcd's v3 discovery protocol.
//!
//! The operator stores the size of the new cluster, and each member registers its name and peer URLs under its own key.
//! The first members to register, by create revision, form the cluster. Registering again does not change a key's
//! create revision, so a member can retry after any failure without losing its place.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb::{AuthenticateRequest, PutRequest, RangeRequest};
use detcd_api::mvccpb::KeyValue;
use detcd_api::{Client, Error};
use detcd_config::{ClusterState, Config, Discovery, Url};
use detcd_runtime::{Disk, Network, Runtime};
use detcd_tls::{Credentials, Dialer};
use detcd_transport::{self as transport, Channel, KeepAlive};
use tonic::metadata::MetadataMap;
use tonic::{Code, Extensions, Request, Response, Status};

use super::BootstrapError;

/// Interval between two reads of the registered members.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Upper limit of the exponential backoff after failures.
const PAUSE_MAX: Duration = Duration::from_secs(8);

enum Failure {
    /// Another attempt may succeed.
    Temporary(String),
    Permanent(String),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        let text = status.message().to_owned();
        let is_login =
            [Error::AuthFailed, Error::UserEmpty].iter().any(|known| known.message() == text);
        if is_login || status.code() == Code::PermissionDenied {
            Self::Permanent(format!("{text}; check --discovery-user and --discovery-password"))
        } else {
            Self::Temporary(text)
        }
    }
}

/// Returns `config` with the discovered founders as its initial cluster. Waits until enough members have registered.
/// Returns `config` unchanged if it does not use discovery.
pub async fn discover<R: Runtime>(
    config: &Config,
    network: &Arc<dyn Network>,
    disk: &Arc<dyn Disk>,
) -> Result<Config, BootstrapError> {
    let settings = &config.discovery;
    if settings.endpoints.is_empty() || config.initial_cluster_state == ClusterState::Existing {
        return Ok(config.clone());
    }
    let config = Config { initial_cluster_token: settings.token.clone(), ..config.clone() };
    let id = config.cluster().map_err(BootstrapError::Flags)?.local;
    let urls = settings.urls().map_err(|error| BootstrapError::Flags(error.to_string()))?;
    let credentials = Credentials::new(disk.clone(), &Config::default(), &settings.tls());
    if urls.iter().any(Url::is_secure) {
        let checked = credentials.check::<R>().await;
        checked.map_err(|error| BootstrapError::Discovery(error.to_string()))?;
    }
    let dialer = Dialer::new(network.clone(), credentials);
    let mut pause = POLL_INTERVAL;
    loop {
        for url in &urls {
            let attempt = async {
                Registry::open::<R>(settings, &dialer, url).await?.founders::<R>(&config, id).await
            };
            match attempt.await {
                Ok(initial_cluster) => return Ok(Config { initial_cluster, ..config }),
                Err(Failure::Permanent(problem)) => return Err(BootstrapError::Discovery(problem)),
                Err(Failure::Temporary(error)) => {
                    tracing::warn!(%url, error, "the discovery service failed; trying again");
                }
            }
        }
        R::sleep(pause).await;
        pause = (2 * pause).min(PAUSE_MAX);
    }
}

/// A connection to the discovery service.
struct Registry {
    client: Client<Channel>,
    /// Contains the auth token, if there is one.
    metadata: MetadataMap,
    prefix: String,
    request_timeout: Duration,
}

impl Registry {
    async fn open<R: Runtime>(
        settings: &Discovery,
        dialer: &Dialer,
        url: &Url,
    ) -> Result<Self, Failure> {
        let (interval, timeout) = (settings.keepalive_time, settings.keepalive_timeout);
        let keep_alive = KeepAlive { interval, timeout, while_idle: false };
        let connecting = async {
            let stream = dialer.connect::<R>(url).await.map_err(|error| error.to_string())?;
            let channel = transport::connect_over::<R>(stream, &url.address(), keep_alive).await;
            channel.map_err(|error| error.to_string())
        };
        let channel = R::timeout(settings.dial_timeout, connecting).await;
        let channel = channel.unwrap_or_else(|_| Err("connecting timed out".to_owned()));
        let origin = url.to_string().parse().unwrap_or(http::Uri::from_static("http://localhost"));
        let mut registry = Self {
            client: Client::new(channel.map_err(Failure::Temporary)?, origin),
            metadata: MetadataMap::new(),
            prefix: format!("/_etcd/registry/{}", settings.token.trim_matches('/')),
            request_timeout: settings.request_timeout,
        };
        if let Some((name, password)) = settings.login() {
            registry.log_in::<R>(name, password).await?;
        }
        Ok(registry)
    }

    async fn log_in<R: Runtime>(&mut self, name: &str, password: &str) -> Result<(), Status> {
        let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let token = match self.in_time::<R, _>(self.client.auth().authenticate(request)).await {
            Err(status) if status.message() == Error::AuthNotEnabled.message() => return Ok(()),
            response => response?.token,
        };
        let token = token.parse().map_err(|_| Status::internal("the auth token is malformed"))?;
        self.metadata.insert("token", token);
        Ok(())
    }

    /// Registers member `id`, waits until all founders have registered, and returns them in `--initial-cluster` format.
    async fn founders<R: Runtime>(&self, config: &Config, id: u64) -> Result<String, Failure> {
        let size = self.size::<R>().await?;
        let key = format!("{}/members/{id:x}", self.prefix);
        let urls = config.initial_advertise_peer_urls.iter();
        let own = urls.map(|url| format!("{}={url}", config.name)).collect::<Vec<_>>().join(",");
        let mut logged = 0;
        loop {
            let mut members = self.members::<R>().await?;
            members.truncate(size);
            let found = members.len();
            match members.iter().find(|member| member.key == key) {
                None if found == size => {
                    return Err(Failure::Permanent(format!(
                        "cluster is full: {size} other members have registered; use a new \
                         --discovery-token, or add this member with `detcdctl member add`"
                    )));
                }
                Some(member) if member.value == own => {}
                _ => {
                    self.put::<R>(key.clone(), own.clone()).await?;
                    R::sleep(POLL_INTERVAL).await;
                    continue;
                }
            }
            if found == size {
                return initial_cluster(&members);
            }
            if std::mem::replace(&mut logged, found) != found {
                tracing::info!(found, size, "waiting for peers from discovery service");
            }
            R::sleep(POLL_INTERVAL).await;
        }
    }

    async fn size<R: Runtime>(&self) -> Result<usize, Failure> {
        let key = format!("{}/_config/size", self.prefix);
        let refuse = |problem| {
            Failure::Permanent(format!("{problem}; put the number of members into the key {key}"))
        };
        let found = self.range::<R>(key.clone(), String::new()).await?;
        let found = found.first().ok_or_else(|| refuse("size key not found"))?;
        let size = String::from_utf8_lossy(&found.value).trim().parse().ok();
        size.filter(|size| *size > 0).ok_or_else(|| refuse("size key is bad"))
    }

    /// The valid registrations, oldest first.
    async fn members<R: Runtime>(&self) -> Result<Vec<KeyValue>, Status> {
        // The range ends at `members0`, because `0` follows `/` in ASCII.
        let [key, end] = ['/', '0'].map(|last| format!("{}/members{last}", self.prefix));
        let mut members = self.range::<R>(key, end).await?;
        members.retain(|member| member.value.contains(&b'='));
        members.sort_by_key(|member| member.create_revision);
        Ok(members)
    }

    async fn range<R: Runtime>(&self, key: String, end: String) -> Result<Vec<KeyValue>, Status> {
        let range = RangeRequest { key: key.into(), range_end: end.into(), ..Default::default() };
        Ok(self.in_time::<R, _>(self.client.kv().range(self.request(range))).await?.kvs)
    }

    async fn put<R: Runtime>(&self, key: String, value: String) -> Result<(), Status> {
        let put = PutRequest { key: key.into(), value: value.into(), ..Default::default() };
        self.in_time::<R, _>(self.client.kv().put(self.request(put))).await.map(drop)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), Extensions::default(), message)
    }

    async fn in_time<R: Runtime, T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>> + Send,
    ) -> Result<T, Status> {
        let response = R::timeout(self.request_timeout, call).await;
        Ok(response.map_err(|_| Status::deadline_exceeded("the request timed out"))??.into_inner())
    }
}

/// Formats the registrations as an `--initial-cluster` value. Refuses two members with one name, because
/// `--initial-cluster` would merge them into one member with two URLs.
fn initial_cluster(members: &[KeyValue]) -> Result<String, Failure> {
    let values: Vec<_> =
        members.iter().map(|member| String::from_utf8_lossy(&member.value)).collect();
    let mut names: Vec<&str> = values.iter().filter_map(|value| value.split('=').next()).collect();
    names.sort_unstable();
    match names.windows(2).find(|pair| pair[0] == pair[1]) {
        None => Ok(values.join(",")),
        Some(twice) => Err(Failure::Permanent(format!(
            "two members have registered as {:?}; give each member its own --name",
            twice[0]
        ))),
    }
}
