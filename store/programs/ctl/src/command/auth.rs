//! The `auth` command, and code shared by the `user` and `role` commands.

use detcd_api::Error;
use detcd_api::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest,
    AuthStatusResponse, AuthUserGrantRoleRequest, ResponseHeader,
};
use serde::Serialize;

use crate::cli::{Auth, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::{Header, Report, Style, header, header_fields};
use crate::session::{Session, repeated, sent};

#[derive(Serialize)]
struct HeaderOnly {
    header: Option<Header>,
}

/// Builds the output of a command whose response contains only a header.
pub(super) fn done(line: String, answer: &Option<ResponseHeader>) -> Report {
    let json = HeaderOnly { header: header(answer) };
    Report::of_lines([line]).fields(|ids| header_fields(answer, ids)).json(&json)
}

pub async fn auth(auth: &Auth, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let session = Session::open(global).await?;
    let report = match auth {
        Auth::Enable => {
            enable(&session).await?;
            say(b"Authentication Enabled\n");
            return Ok(());
        }
        Auth::Disable => {
            sent!(session, auth.auth_disable(AuthDisableRequest {})).await?;
            say(b"Authentication Disabled\n");
            return Ok(());
        }
        Auth::Status => status(&repeated!(session, auth.auth_status(AuthStatusRequest {})).await?),
    };
    say(&report.print(style)?);
    Ok(())
}

/// Enables authentication. If the user `root` lacks the role `root`, grants the role and retries,
/// as etcdctl does.
async fn enable(session: &Session) -> Result<()> {
    let says = |failure: &Failure, error: Error| failure.text.as_deref() == Some(error.message());
    match sent!(session, auth.auth_enable(AuthEnableRequest {})).await {
        Err(failure) if says(&failure, Error::RootRoleNotExist) => {}
        answer => return answer.map(drop),
    }
    let add = AuthRoleAddRequest { name: "root".to_owned() };
    match sent!(session, auth.role_add(add)).await {
        Err(failure) if !says(&failure, Error::RoleAlreadyExist) => return Err(failure),
        _ => {}
    }
    let (user, role) = ("root".to_owned(), "root".to_owned());
    let grant = AuthUserGrantRoleRequest { user, role };
    sent!(session, auth.user_grant_role(grant)).await?;
    sent!(session, auth.auth_enable(AuthEnableRequest {})).await.map(drop)
}

#[derive(Serialize)]
struct Status {
    header: Option<Header>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    enabled: bool,
    #[serde(rename = "authRevision")]
    auth_revision: u64,
}

pub fn status(answer: &AuthStatusResponse) -> Report {
    let AuthStatusResponse { enabled, auth_revision, .. } = answer;
    let lines =
        [format!("Authentication Status: {enabled}"), format!("AuthRevision: {auth_revision}")];
    let json =
        Status { header: header(&answer.header), enabled: *enabled, auth_revision: *auth_revision };
    Report::of_lines(lines).json(&json).protobuf(answer)
}

#[derive(Serialize)]
pub(super) struct Names {
    pub(super) header: Option<Header>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) users: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) roles: Option<Vec<String>>,
}
