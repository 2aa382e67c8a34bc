//! Authenticates clients.

use std::time::Duration;

use detcd_api::etcdserverpb::AuthenticateRequest;
use detcd_api::{Client, Error};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use super::{Channel, World};

/// A placeholder URI. HTTP/2 requests need a scheme and an authority, but the members ignore them.
const ORIGIN: &str = "http://detcd";

/// A user of the store. Its password equals its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login(String);

impl Login {
    pub fn root() -> Self {
        Self("root".to_owned())
    }

    pub fn user(number: u64) -> Self {
        Self(format!("user-{number}"))
    }

    /// The name, which is also the password.
    pub fn name(&self) -> &str {
        &self.0
    }
}

/// Adds the token to each request.
#[derive(Debug, Clone, Default)]
pub(super) struct Token(Option<MetadataValue<Ascii>>);

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

/// A client that sends its token with each request.
pub(super) type Caller<C> = Client<InterceptedService<C, Token>>;

pub(super) fn client<C: Channel>(channel: C, token: Token) -> Caller<C> {
    Client::new(InterceptedService::new(channel, token), http::Uri::from_static(ORIGIN))
}

/// Requests a token for a user. Without a login, or while authentication is disabled, returns an empty token.
pub(super) async fn authenticate<W: World>(
    machine: &W,
    channel: W::Channel,
    login: Option<&Login>,
    patience: Duration,
) -> Option<Token> {
    let Some(login) = login else { return Some(Token::default()) };
    let client = client(channel, Token::default());
    let request = AuthenticateRequest { name: login.0.clone(), password: login.0.clone() };
    let mut auth = client.auth();
    let patience = patience + machine.slack();
    match machine.timeout(patience, auth.authenticate(request)).await.ok()? {
        Ok(answer) => Some(Token(Some(answer.into_inner().token.parse().ok()?))),
        Err(status) => {
            (Error::from_status(&status) == Some(Error::AuthNotEnabled)).then(Token::default)
        }
    }
}
