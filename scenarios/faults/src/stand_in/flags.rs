//! Reads those of etcd's flags that a client can notice.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use detcd_node::config::{Config, parse_duration};
use serde::{Deserialize, Serialize};

use super::file;
use crate::{Result, cluster};

type Setter = fn(&mut Config, &str) -> Result;

const SETTINGS: [(&str, Setter); 12] = [
    ("name", rename),
    ("initial-advertise-peer-urls", |it, value| {
        // After `member update`, the member restarts with other URLs than those of its first start.
        let mut urls = list(value);
        urls.retain(|url| !it.listen_peer_urls.contains(url));
        it.listen_peer_urls.extend(urls);
        Ok(())
    }),
    ("listen-client-urls", |it, value| set(&mut it.listen_client_urls, list(value))),
    ("advertise-client-urls", |it, value| set(&mut it.advertise_client_urls, list(value))),
    ("cert-file", |it, value| set(&mut it.client_tls.cert_file, value.to_owned())),
    ("key-file", |it, value| set(&mut it.client_tls.key_file, value.to_owned())),
    ("trusted-ca-file", |it, value| set(&mut it.client_tls.trusted_ca_file, value.to_owned())),
    ("client-cert-auth", |it, value| set(&mut it.client_tls.client_cert_auth, is_true(value))),
    ("max-txn-ops", |it, value| set(&mut it.max_txn_ops, value.parse()?)),
    ("max-request-bytes", |it, value| set(&mut it.max_request_bytes, value.parse()?)),
    ("auth-token-ttl", |it, value| {
        set(&mut it.auth_token_ttl, parse_duration(&format!("{value}s"))?)
    }),
    ("watch-progress-notify-interval", |it, value| {
        set(&mut it.watch_progress_notify_interval, parse_duration(value)?)
    }),
];
const OTHERS: [&str; 5] = [
    "data-dir",
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
    "config-file",
];
const DEFAULT_NAME: &str = "default";
const DEFAULT_URL: &str = "http://localhost:2379";
const DEFAULT_PEER_URL: &str = "http://localhost:2380";
const MEMBERS_MAX: usize = 9;

/// The values by the names of their flags. Paths are absolute.
#[derive(Serialize, Deserialize)]
pub(super) struct Flags(BTreeMap<String, String>);

impl Flags {
    /// A flag wins over its variable. A configuration file replaces both, as in etcd.
    pub(super) fn read(
        arguments: &[String],
        variables: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<Self> {
        let of_variable = |(name, value): (OsString, OsString)| {
            let name = name.to_str()?.strip_prefix("ETCD_")?.to_lowercase().replace('_', "-");
            is_used(&name).then_some((name, value.into_string().ok()?))
        };
        let mut values: BTreeMap<_, _> = variables.filter_map(of_variable).collect();
        let mut words = arguments.iter().peekable();
        while let Some(word) = words.next() {
            let flag = word.strip_prefix("--").or(word.strip_prefix('-'));
            let flag = flag.ok_or_else(|| format!("{word:?} is not a valid flag"))?;
            let (name, value) = flag.split_once('=').unwrap_or_else(|| {
                (flag, words.next_if(|next| !next.starts_with('-')).map_or("true", String::as_str))
            });
            values.insert(name.trim_start_matches("experimental-").to_owned(), value.to_owned());
        }
        if let Some(path) = values.remove("config-file").filter(|path| !path.is_empty()) {
            values.retain(|name, _| ["version", "help", "h"].contains(&name.as_str()));
            values.extend(
                file::read(&path).map_err(|error| format!("--config-file {path}: {error}"))?,
            );
        }
        values.retain(|_, value| !value.is_empty());
        let name = values.entry("name".to_owned()).or_insert(DEFAULT_NAME.to_owned()).clone();
        values.entry("data-dir".to_owned()).or_insert(format!("{name}.etcd"));
        for (name, path) in &mut values {
            if name.ends_with("-file") || name == "data-dir" {
                *path = std::path::absolute(&path)?.display().to_string();
            }
        }
        Ok(Self(values))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(super) fn ignored(&self) -> Vec<&String> {
        self.0.keys().filter(|name| !is_used(name)).collect()
    }

    fn value(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        Path::new(self.value("data-dir")).to_owned()
    }

    /// The number of this member in `--initial-cluster`, and the settings of all members there.
    pub(super) fn members(&self) -> Result<(usize, Vec<Config>)> {
        let (own, mut peers) = (self.value("name"), BTreeMap::<_, Vec<_>>::new());
        for pair in list(self.value("initial-cluster")) {
            let (name, url) = pair
                .split_once('=')
                .ok_or_else(|| format!("--initial-cluster: {pair:?} is not name=url"))?;
            peers.entry(name.to_owned()).or_default().push(url.to_owned());
        }
        if peers.is_empty() {
            let urls = self.0.get("initial-advertise-peer-urls");
            peers.insert(own.to_owned(), list(urls.map_or(DEFAULT_PEER_URL, String::as_str)));
        } else if peers.len() > MEMBERS_MAX {
            return Err(format!("a cluster has at most {MEMBERS_MAX} members").into());
        }
        peers.values_mut().for_each(|urls| urls.sort());
        let at = peers.keys().position(|name| name == own);
        let at = at.ok_or_else(|| format!("--initial-cluster lacks the name {own:?}"))?;
        let mut configs = cluster::configs(&peers);
        if let Some(token) = self.0.get("initial-cluster-token") {
            configs.iter_mut().for_each(|it| it.initial_cluster_token.clone_from(token));
        }
        Ok((at + 1, configs))
    }

    pub(super) fn wants_to_join(&self) -> bool {
        self.value("initial-cluster-state") == "existing"
    }

    pub(super) fn apply(&self, config: &mut Config) -> Result {
        (config.listen_client_urls, config.advertise_client_urls) =
            (list(DEFAULT_URL), list(DEFAULT_URL));
        for (name, set) in SETTINGS.into_iter().filter(|(name, _)| self.has(name)) {
            set(config, self.value(name)).map_err(|error| format!("--{name}: {error}"))?;
        }
        Ok(())
    }
}

fn rename(config: &mut Config, name: &str) -> Result {
    let pairs = config.initial_cluster.split(',').map(|pair| match pair.split_once('=') {
        Some((old, url)) if old == config.name => format!("{name}={url}"),
        _ => pair.to_owned(),
    });
    (config.initial_cluster, config.name) = (Vec::from_iter(pairs).join(","), name.to_owned());
    Ok(())
}

fn used() -> impl Iterator<Item = &'static str> {
    SETTINGS.map(|(name, _)| name).into_iter().chain(OTHERS)
}

fn is_used(name: &str) -> bool {
    used().any(|it| it == name)
}

pub(super) fn help() -> String {
    Vec::from_iter(used().map(|name| format!("  --{name}"))).join("\n")
}

fn set<T>(field: &mut T, value: T) -> Result {
    *field = value;
    Ok(())
}

fn list(value: &str) -> Vec<String> {
    value.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

fn is_true(value: &str) -> bool {
    matches!(value, "1" | "t" | "T" | "true" | "True" | "TRUE")
}
