//! The `auth` command, and code shared by the `user` and `role` commands.

use detcd_api::Error;
use detcd_api::etcdserverpb::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthStatusRequest,
    AuthStatusResponse, AuthUserGrantRoleRequest, ResponseHeader,
};

use crate::cli::{Auth, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::json::{header, object};
use crate::print::{Report, Style, header_fields};
use crate::session::{Session, repeated, sent};

/// Builds the output of a command whose response contains only a header.
pub(super) fn done(line: String, answer: &Option<ResponseHeader>) -> Report {
    let json = object().with("header", header(answer));
    Report::of_lines([line]).fields(|ids| header_fields(answer, ids)).json(json)
}

/// Sends a change of users or roles in a new session, and returns the [`done`] report with `line`.
macro_rules! changed {
    ($global:expr, $line:expr, $method:ident($request:expr)) => {{
        let (line, request) = ($line, $request);
        let session = $crate::session::Session::open($global).await?;
        let answer = $crate::session::sent!(session, auth.$method(request)).await?;
        $crate::command::auth::done(line, &answer.header).protobuf(&answer)
    }};
}
pub(super) use changed;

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

pub fn status(answer: &AuthStatusResponse) -> Report {
    let AuthStatusResponse { enabled, auth_revision, .. } = answer;
    let lines =
        [format!("Authentication Status: {enabled}"), format!("AuthRevision: {auth_revision}")];
    let json = object()
        .with("header", header(&answer.header))
        .optional("enabled", enabled)
        .with("authRevision", auth_revision);
    Report::of_lines(lines).json(json).protobuf(answer)
}
