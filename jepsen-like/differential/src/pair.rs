//! Sends each request to detcd and to etcd, and compares their answers.

use std::io;
use std::path::PathBuf;

use crate::fields::{self, Difference};
use crate::known_differences::{self, Exchange, Hits};
use crate::request::Request;
use crate::session::ServerUnderTest;

#[derive(Debug, Clone)]
pub struct Setup {
    pub etcd: PathBuf,
    pub detcd: PathBuf,
    pub folder: PathBuf,
}

/// An etcd server and a detcd server. Before each list of requests, both are emptied and brought to the same revision.
#[derive(Debug)]
pub struct Pair {
    setup: Setup,
    etcd: ServerUnderTest,
    detcd: ServerUnderTest,
    /// Whether the servers have answered a request differently, so that their data may differ.
    differed: bool,
}

#[derive(Debug, Clone)]
pub struct Finding {
    /// The index of the first request that the servers answered differently.
    pub index: usize,
    pub differences: Vec<Difference>,
}

impl Pair {
    pub async fn start(setup: &Setup) -> io::Result<Self> {
        // Use the lowest bcrypt cost, so that password hashing is fast.
        let cheap = ["--bcrypt-cost=4".to_owned()];
        let no_sync = ["--unsafe-no-fsync".to_owned(), cheap[0].clone()];
        let (etcd, detcd) = tokio::join!(
            ServerUnderTest::start(&setup.etcd, &setup.folder, &no_sync),
            ServerUnderTest::start(&setup.detcd, &setup.folder, &cheap),
        );
        Ok(Self { setup: setup.clone(), etcd: etcd?, detcd: detcd?, differed: false })
    }

    /// Sends each request to both servers, and stops at the first unexpected difference between their responses.
    pub async fn run(
        &mut self,
        program: &[Request],
        hits: &mut Hits,
    ) -> io::Result<Option<Finding>> {
        if self.align().await.is_err() {
            // The servers could not be reset, probably because an earlier request crashed one of them. Start new
            // servers.
            *self = Self::start(&self.setup.clone()).await?;
            self.align().await?;
        }
        for (index, request) in program.iter().enumerate() {
            let (etcd, detcd) = tokio::join!(self.etcd.ask(request), self.detcd.ask(request));
            let differences = fields::differences(&etcd, &detcd);
            let exchange = Exchange { request, etcd: &etcd, detcd: &detcd };
            let differences = known_differences::unexplained(exchange, differences, hits);
            if !differences.is_empty() {
                self.differed = true;
                return Ok(Some(Finding { index, differences }));
            }
        }
        Ok(match self.etcd.has_users() {
            true => self.compare_auth_revisions(program.len()).await?,
            false => None,
        })
    }

    /// Compares the auth revisions of both servers. This happens after the program, with
    /// authentication disabled, because old etcd versions return the auth revision only to root.
    async fn compare_auth_revisions(&mut self, end: usize) -> io::Result<Option<Finding>> {
        let mut revisions = Vec::new();
        for session in [&mut self.etcd, &mut self.detcd] {
            session.clear().await.map_err(io::Error::other)?;
            revisions.push(session.auth_revision().await.map_err(io::Error::other)?);
        }
        if revisions[0] == revisions[1] {
            return Ok(None);
        }
        self.differed = true;
        let difference = Difference {
            path: "auth_revision afterwards".to_owned(),
            etcd: Some(revisions[0].to_string()),
            detcd: Some(revisions[1].to_string()),
        };
        Ok(Some(Finding { index: end - 1, differences: vec![difference] }))
    }

    /// Empties both servers. If they have diverged, also advances them to the same revision and compacts at that
    /// revision.
    async fn align(&mut self) -> io::Result<()> {
        for session in [&mut self.etcd, &mut self.detcd] {
            session.clear().await.map_err(io::Error::other)?;
        }
        if !self.differed {
            return Ok(());
        }
        let (etcd, detcd) = (self.etcd.auth_revision().await, self.detcd.auth_revision().await);
        if etcd.map_err(io::Error::other)? != detcd.map_err(io::Error::other)? {
            return Err(io::Error::other("the auth revisions of the servers differ"));
        }
        let revision = self.etcd.revision().max(self.detcd.revision());
        for session in [&mut self.etcd, &mut self.detcd] {
            // Writes at least one key on each server, so that `clear` advances both by exactly one
            // revision.
            session.advance(revision + 1).await.map_err(io::Error::other)?;
            session.clear().await.map_err(io::Error::other)?;
            session.compact().await.map_err(io::Error::other)?;
        }
        self.differed = false;
        Ok(())
    }

    /// The last log line of each server, etcd first.
    pub fn last_log_lines(&self) -> [String; 2] {
        [&self.etcd, &self.detcd]
            .map(|session| session.log().lines().last().unwrap_or_default().to_owned())
    }
}
