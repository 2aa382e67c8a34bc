//! The `user` commands.

use detcd_api::authpb::UserAddOptions;
use detcd_api::etcdserverpb::{
    AuthRoleGetRequest, AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest,
    AuthUserGetRequest, AuthUserGetResponse, AuthUserGrantRoleRequest, AuthUserListRequest,
    AuthUserRevokeRoleRequest,
};

use super::auth::changed;
use super::ids;
use super::role::permits;
use crate::cli::{Global, User, UserAdd, UserGet};
use crate::failure::{Failure, Result};
use crate::output::{self, Say};
use crate::print::json::{header, object};
use crate::print::{Report, Style};
use crate::session::{Session, repeated};
use crate::terminal::{end_of_prompt, secret_line};

pub async fn run(user: &User, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let report = match user {
        User::Add(add) => {
            let request = add_request(add)?;
            changed!(global, format!("User {} created", request.name), user_add(request))
        }
        User::Delete(names) => {
            let name = user_name("delete", &names.arguments)?.to_owned();
            let line = format!("User {name} deleted");
            changed!(global, line, user_delete(AuthUserDeleteRequest { name }))
        }
        User::Get(get) => return user_get(get, global, style, say).await,
        User::List => user_list(global).await?,
        User::Passwd(passwd) => {
            let name = user_name("passwd", &passwd.arguments)?.to_owned();
            let password = password(&name, passwd.interactive)?;
            let request = AuthUserChangePasswordRequest { name, password, ..Default::default() };
            changed!(global, "Password updated".to_owned(), user_change_password(request))
        }
        User::GrantRole(names) => {
            let refusal = "user grant command requires user name and role name as its argument";
            let [user, role] = two(&names.arguments, refusal)?;
            let line = format!("Role {role} is granted to user {user}");
            changed!(global, line, user_grant_role(AuthUserGrantRoleRequest { user, role }))
        }
        User::RevokeRole(names) => {
            let refusal = "user revoke-role requires user name and role name as its argument";
            let [name, role] = two(&names.arguments, refusal)?;
            let line = format!("Role {role} is revoked from user {name}");
            changed!(global, line, user_revoke_role(AuthUserRevokeRoleRequest { name, role }))
        }
    };
    say(&report.print(style)?);
    Ok(())
}

fn user_name<'a>(command: &str, arguments: &'a [String]) -> Result<&'a str> {
    let refusal = format!("user {command} command requires user name as its argument");
    ids::one(arguments, &refusal)
}

async fn user_get(get: &UserGet, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let name = user_name("get", &get.arguments)?;
    let session = Session::open(global).await?;
    let request = AuthUserGetRequest { name: name.to_owned() };
    let answer = repeated!(session, auth.user_get(request)).await?;
    if !get.detail {
        say(&roles_of(name, &answer).print(style)?);
        return Ok(());
    }
    // etcdctl prints the name and the empty lines in every format.
    let mut text = format!("User: {name}\n").into_bytes();
    for role in &answer.roles {
        let request = AuthRoleGetRequest { role: role.clone() };
        text.push(b'\n');
        text.extend(
            permits(role, &repeated!(session, auth.role_get(request)).await?).print(style)?,
        );
    }
    say(&text);
    Ok(())
}

async fn user_list(global: &Global) -> Result<Report> {
    let session = Session::open(global).await?;
    let request = AuthUserListRequest {};
    let answer = repeated!(session, auth.user_list(request)).await?;
    let json = object().with("header", header(&answer.header)).with("users", &answer.users);
    Ok(Report::of_lines(answer.users.clone()).json(json).protobuf(&answer))
}

fn two(arguments: &[String], refusal: &str) -> Result<[String; 2]> {
    arguments.to_vec().try_into().map_err(|_| Failure::arguments(refusal))
}

/// Builds the request of `user add`. The password comes from the arguments or from stdin.
fn add_request(add: &UserAdd) -> Result<AuthUserAddRequest> {
    let argument = user_name("add", &add.arguments)?;
    let options = Some(UserAddOptions { no_password: add.no_password });
    let request = |name: &str, password: String| {
        if name.is_empty() {
            return Err(Failure::arguments("empty user name is not allowed"));
        }
        let name = name.to_owned();
        Ok(AuthUserAddRequest { name, password, options, ..AuthUserAddRequest::default() })
    };
    if add.no_password {
        return request(argument, String::new());
    }
    if !add.new_user_password.is_empty() {
        return request(argument, add.new_user_password.clone());
    }
    match argument.split_once(':') {
        Some((name, password)) => request(name, password.to_owned()),
        None => request(argument, password(argument, add.interactive)?),
    }
}

/// Reads a password from stdin, twice in interactive mode.
fn password(name: &str, is_interactive: bool) -> Result<String> {
    if !is_interactive {
        return Ok(first_word(&secret_line()?));
    }
    print(&format!("Password of {name}: "));
    let one = secret_line()?;
    print(end_of_prompt());
    if one.is_empty() {
        return Err(Failure::arguments("empty password"));
    }
    print(&format!("Type password of {name} again for confirmation: "));
    let again = secret_line()?;
    print(end_of_prompt());
    if again == one { Ok(one) } else { Err(Failure::arguments("given passwords are different")) }
}

/// With `--interactive=false`, etcdctl reads only one word.
fn first_word(line: &str) -> String {
    let word = line.split_whitespace().next().unwrap_or_default();
    if word != line {
        notice!("Warning: the password ends at the first space, as in etcdctl");
    }
    word.to_owned()
}

fn print(text: &str) {
    // A failure to print the prompt does not prevent the user from typing the password.
    let _ = output::write(&mut std::io::stdout().lock(), text.as_bytes());
}

pub fn roles_of(name: &str, answer: &AuthUserGetResponse) -> Report {
    let names: String = answer.roles.iter().map(|role| format!(" {role}")).collect();
    let lines = [format!("User: {name}"), format!("Roles:{names}")];
    let json = object().with("header", header(&answer.header)).optional("roles", &answer.roles);
    Report::of_lines(lines).json(json).protobuf(answer)
}
