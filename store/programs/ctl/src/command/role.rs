//! The `role` commands.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use detcd_api::authpb::{self, permission};
use detcd_api::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGetResponse,
    AuthRoleGrantPermissionRequest, AuthRoleListRequest, AuthRoleRevokePermissionRequest,
};

use super::auth::changed;
use super::ids;
use crate::cli::{Global, Permission, Role};
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::output::Say;
use crate::print::json::{Json, header, object};
use crate::print::{Report, Style, encode_base64, quoted};
use crate::session::{Session, repeated};

pub async fn run(role: &Role, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let report = match role {
        Role::Add(names) => {
            let name = role_name("add", &names.arguments)?;
            changed!(global, format!("Role {name} created"), role_add(AuthRoleAddRequest { name }))
        }
        Role::Delete(names) => {
            let role = role_name("delete", &names.arguments)?;
            let line = format!("Role {role} deleted");
            changed!(global, line, role_delete(AuthRoleDeleteRequest { role }))
        }
        Role::Get(names) => role_get(&names.arguments, global).await?,
        Role::List => role_list(global).await?,
        Role::GrantPermission(permission) => {
            let (name, perm) = grant_request(permission)?;
            let line = format!("Role {name} updated");
            let request = AuthRoleGrantPermissionRequest { name, perm: Some(perm) };
            changed!(global, line, role_grant_permission(request))
        }
        Role::RevokePermission(permission) => {
            let (role, KeyRange { key, end }) = revoke_request(permission)?;
            // The message has the key as it was typed.
            let line = revoked(&role, &KeyRange::between(permission.arguments[1].as_bytes(), &end));
            let (key, range_end) = (key.into(), end.into());
            let request = AuthRoleRevokePermissionRequest { role, key, range_end };
            changed!(global, line, role_revoke_permission(request))
        }
    };
    say(&report.print(style)?);
    Ok(())
}

fn role_name(command: &str, arguments: &[String]) -> Result<String> {
    let refusal = format!("role {command} command requires role name as its argument");
    ids::one(arguments, &refusal).map(str::to_owned)
}

async fn role_get(arguments: &[String], global: &Global) -> Result<Report> {
    let role = role_name("get", arguments)?;
    let session = Session::open(global).await?;
    let request = AuthRoleGetRequest { role: role.clone() };
    let answer = repeated!(session, auth.role_get(request)).await?;
    Ok(permits(&role, &answer))
}

async fn role_list(global: &Global) -> Result<Report> {
    let session = Session::open(global).await?;
    let request = AuthRoleListRequest {};
    let answer = repeated!(session, auth.role_list(request)).await?;
    let json = object().with("header", header(&answer.header)).with("roles", &answer.roles);
    let names: String = answer.roles.iter().map(|name| format!(" \"{name}\"")).collect();
    let report = Report::of_lines(answer.roles.clone()).json(json).protobuf(&answer);
    Ok(report.fields_after(&answer.header, |_| [format!("\"Roles\" :{names}")]))
}

fn range(permission: &Permission, arguments: &[OsString]) -> Result<KeyRange> {
    match arguments {
        _ if permission.prefix && permission.from_key => {
            Err(Failure::arguments("--from-key and --prefix flags are mutually exclusive"))
        }
        [key, ..] if key.is_empty() && (permission.prefix || permission.from_key) => {
            Ok(KeyRange::from_key(b""))
        }
        // No key is empty, so the smallest key stands for it.
        [key, ..] if key.is_empty() => Ok(KeyRange::one(b"\0")),
        [key] if permission.prefix => Ok(KeyRange::prefix(key.as_bytes())),
        [key] if permission.from_key => Ok(KeyRange::from_key(key.as_bytes())),
        [key] => Ok(KeyRange::one(key.as_bytes())),
        // etcdctl ignores further arguments.
        [key, end, ..] if !permission.prefix && !permission.from_key => {
            Ok(KeyRange::between(key.as_bytes(), end.as_bytes()))
        }
        _ => {
            let flag = if permission.prefix { "--prefix" } else { "--from-key" };
            Err(Failure::arguments(format!("unexpected endkey argument with {flag} flag")))
        }
    }
}

pub fn grant_request(given: &Permission) -> Result<(String, authpb::Permission)> {
    let (name, kind, key) = match given.arguments.as_slice() {
        [name, kind, key @ ..] if !key.is_empty() => (name, kind, key),
        _ => {
            return Err(few(
                "role grant command requires role name, permission type, and key [endkey]",
            ));
        }
    };
    let kind = kind.to_string_lossy();
    let perm_type = match kind.to_uppercase().as_str() {
        "READ" => permission::Type::Read,
        "WRITE" => permission::Type::Write,
        "READWRITE" => permission::Type::Readwrite,
        _ => return Err(Failure::arguments(format!("invalid permission type: {kind}"))),
    };
    let KeyRange { key, end } = range(given, key)?;
    let perm =
        authpb::Permission { perm_type: perm_type.into(), key: key.into(), range_end: end.into() };
    Ok((utf8_name(name)?, perm))
}

pub fn revoke_request(given: &Permission) -> Result<(String, KeyRange)> {
    match given.arguments.as_slice() {
        [role, key @ ..] if !key.is_empty() => Ok((utf8_name(role)?, range(given, key)?)),
        _ => Err(few("role revoke-permission command requires role name and key [endkey]")),
    }
}

fn utf8_name(role: &OsStr) -> Result<String> {
    let name = role.to_str().map(str::to_owned);
    name.ok_or_else(|| Failure::arguments(format!("role name {role:?} is not valid UTF-8")))
}

fn few(what: &str) -> Failure {
    Failure::arguments(format!("{what} as its argument"))
}

pub fn revoked(role: &str, range: &KeyRange) -> String {
    let key = String::from_utf8_lossy(&range.key);
    match range.end.as_slice() {
        [] => format!("Permission of key {key} is revoked from role {role}"),
        [0] => format!("Permission of range [{key}, <open ended> is revoked from role {role}"),
        end => {
            let end = String::from_utf8_lossy(end);
            format!("Permission of range [{key}, {end}) is revoked from role {role}")
        }
    }
}

pub fn permits(role: &str, answer: &AuthRoleGetResponse) -> Report {
    let fields = answer.perm.iter().flat_map(|perm| {
        [
            // etcdctl prints two spaces and no quotes here.
            format!("\"PermType\" :  {}", perm.perm_type().as_str_name()),
            format!("\"Key\" : {}", quoted(&perm.key)),
            format!("\"RangeEnd\" : {}", quoted(&perm.range_end)),
        ]
    });
    let perm = answer.perm.iter().map(|perm| {
        object()
            .optional("permType", perm.perm_type)
            .with("key", encode_base64(&perm.key))
            .optional("range_end", encode_base64(&perm.range_end))
    });
    let json = object().with("header", header(&answer.header)).optional("perm", Json::list(perm));
    let lines = role_lines(role, &answer.perm);
    Report::of_lines(lines)
        .fields_after(&answer.header, |_| fields.clone())
        .json(json)
        .protobuf(answer)
}

/// The permissions of a role in the simple format.
fn role_lines(role: &str, permissions: &[authpb::Permission]) -> Vec<String> {
    let of = |kind: permission::Type| {
        let wanted = move |perm: &&authpb::Permission| {
            perm.perm_type() == kind || perm.perm_type() == permission::Type::Readwrite
        };
        permissions.iter().filter(wanted).map(span)
    };
    if role == "root" && permissions.is_empty() {
        // The role `root` implicitly has all permissions.
        let all = || "\t[, <open ended>".to_owned();
        return vec![format!("Role {role}"), "KV Read:".into(), all(), "KV Write:".into(), all()];
    }
    let mut lines = vec![format!("Role {role}"), "KV Read:".to_owned()];
    lines.extend(of(permission::Type::Read));
    lines.push("KV Write:".to_owned());
    lines.extend(of(permission::Type::Write));
    lines
}

fn span(permission: &authpb::Permission) -> String {
    let key = String::from_utf8_lossy(&permission.key);
    let end = match &permission.range_end[..] {
        [] => return format!("\t{key}"),
        [0] => "<open ended>".to_owned(),
        end => format!("{})", String::from_utf8_lossy(end)),
    };
    let is_prefix = !key.is_empty() && KeyRange::prefix(key.as_bytes()).end == permission.range_end;
    let prefix = if is_prefix { format!(" (prefix {key})") } else { String::new() };
    format!("\t[{key}, {end}{prefix}")
}
