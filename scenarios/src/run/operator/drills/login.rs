//! Sends the requests of drills with a token.

use std::collections::BTreeSet;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use prost::Message;
use tonic::{Request, Status};

use super::requests::{accepted, answer};
use super::{PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, require};
use crate::workload::{Connection, Protocol, methods};

pub(super) const ROOT: &str = "root";
/// One random token in ten billion has fewer different letters.
const LETTERS_MIN: usize = 6;

/// A token, and the member that gets the calls with it.
pub(super) struct Login {
    pub(super) channel: Channel,
    pub(super) token: String,
}

impl Login {
    pub(super) async fn call(&self, method: &str, request: impl Message) -> Result<(), Status> {
        let connection = Connection::new(self.channel.clone(), Protocol::default());
        let path = methods::grpc_path(methods::named(method));
        let (header, request) = (Some(("token", self.token.as_str())), request.encode_to_vec());
        raw::call(&connection, &path, header, request.into(), PATIENCE).await.map(drop)
    }

    pub(super) async fn change(&self, method: &str, request: impl Message) -> Checked {
        accepted(method, self.call(method, request).await)
    }

    pub(super) fn sign<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert("token", self.token.parse().expect("tokens are ASCII"));
        request
    }
}

/// Adds root, whose password is its name, and logs it in.
pub(super) async fn enable_auth(client: &Client<Channel>, channel: Channel) -> Checked<Login> {
    let mut auth = client.auth();
    accepted("adding root", answer(auth.user_add(AuthUserAddRequest::new(ROOT, ROOT))).await)?;
    let grant = AuthUserGrantRoleRequest { user: ROOT.to_owned(), role: ROOT.to_owned() };
    accepted("granting a role", answer(auth.user_grant_role(grant)).await)?;
    accepted("enabling authentication", answer(auth.auth_enable(AuthEnableRequest {})).await)?;
    let login = AuthenticateRequest { name: ROOT.to_owned(), password: ROOT.to_owned() };
    let token = accepted("a login", answer(auth.authenticate(login)).await)?.token;
    let letters: BTreeSet<char> = token.chars().filter(char::is_ascii_alphabetic).collect();
    require(letters.len() >= LETTERS_MIN, || format!("the token {token} is not random"))?;
    Ok(Login { channel, token })
}
