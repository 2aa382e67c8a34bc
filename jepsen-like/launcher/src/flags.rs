//! The flags that give a member its name, its data directory and its addresses.

use std::io;
use std::path::PathBuf;

use crate::free_port;

/// A member that listens on 127.0.0.1.
#[derive(Debug, Clone)]
pub struct MemberFlags {
    pub name: String,
    pub data_dir: PathBuf,
    /// `http` or `https`.
    pub scheme: &'static str,
    pub client_port: u16,
    pub peer_port: u16,
    /// `None` advertises the URL on which the member listens.
    pub advertised_client_url: Option<String>,
    pub advertised_peer_url: Option<String>,
}

impl MemberFlags {
    pub fn on_free_ports(name: &str, data_dir: PathBuf) -> io::Result<Self> {
        Ok(Self {
            name: name.to_owned(),
            data_dir,
            scheme: "http",
            client_port: free_port()?,
            peer_port: free_port()?,
            advertised_client_url: None,
            advertised_peer_url: None,
        })
    }

    /// The client address as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    /// The flags that the server shares with `snapshot restore`, except [`initial_cluster`].
    pub fn identity(&self) -> Vec<String> {
        vec![
            format!("--name={}", self.name),
            format!("--data-dir={}", self.data_dir.display()),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
        ]
    }

    /// The flags of the server, except [`initial_cluster`].
    pub fn server(&self) -> Vec<String> {
        let client_url = self.url(self.client_port);
        let mut flags = self.identity();
        flags.extend([
            format!("--listen-client-urls={client_url}"),
            format!(
                "--advertise-client-urls={}",
                self.advertised_client_url.as_ref().unwrap_or(&client_url)
            ),
            format!("--listen-peer-urls={}", self.url(self.peer_port)),
        ]);
        flags
    }

    fn peer_url(&self) -> String {
        self.advertised_peer_url.clone().unwrap_or_else(|| self.url(self.peer_port))
    }

    fn url(&self, port: u16) -> String {
        format!("{}://127.0.0.1:{port}", self.scheme)
    }
}

/// The flag `--initial-cluster` for these founders.
pub fn initial_cluster(members: &[MemberFlags]) -> String {
    let pairs: Vec<_> =
        members.iter().map(|member| format!("{}={}", member.name, member.peer_url())).collect();
    format!("--initial-cluster={}", pairs.join(","))
}
