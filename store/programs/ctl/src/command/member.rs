//! The `member` commands.

use detcd_api::etcdserverpb::{
    self as rpc, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberPromoteRequest,
    MemberRemoveRequest, MemberUpdateRequest, ResponseHeader,
};

use super::{get, ids};
use crate::cli::{Global, Member, MemberAdd, MemberUpdate};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::json::{self, Json, header_with_ids, object};
use crate::print::{Answer, Report, Style, member_fields};
use crate::session::{Session, repeated, sent};

pub async fn run(
    member: &Member,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let report = match member {
        Member::List(list) => {
            let request = list_request(&list.consistency)?;
            let session = Session::open(global).await?;
            let list = repeated!(session, cluster.member_list(request)).await?;
            say(&style.print(&Answer::Members(list))?);
            return Ok(());
        }
        Member::Add(add) => {
            let (name, request) = add_request(add)?;
            let session = Session::open(global).await?;
            added(name, &sent!(session, cluster.member_add(request)).await?)
        }
        Member::Remove(remove) => {
            let id = id(&remove.arguments)?;
            let session = Session::open(global).await?;
            let request = MemberRemoveRequest { id };
            let answer = sent!(session, cluster.member_remove(request)).await?;
            changed("removed from", id, &answer.header, &answer.members).protobuf(&answer)
        }
        Member::Update(update) => {
            let (id, request) = update_request(update)?;
            let session = Session::open(global).await?;
            let answer = sent!(session, cluster.member_update(request)).await?;
            changed("updated in", id, &answer.header, &answer.members).protobuf(&answer)
        }
        Member::Promote(promote) => {
            let id = id(&promote.arguments)?;
            let session = Session::open(global).await?;
            let request = MemberPromoteRequest { id };
            let answer = sent!(session, cluster.member_promote(request)).await?;
            changed("promoted in", id, &answer.header, &answer.members).protobuf(&answer)
        }
    };
    say(&report.print(style)?);
    Ok(())
}

/// Builds the request of `member list`. `consistency` is `l` for linearizable or `s` for
/// serializable.
pub fn list_request(consistency: &str) -> Result<MemberListRequest> {
    Ok(MemberListRequest { linearizable: !get::is_serializable(consistency)? })
}

fn id(arguments: &[String]) -> Result<u64> {
    ids::member(ids::one(arguments, "member ID is not provided")?)
}

pub fn add_request(add: &MemberAdd) -> Result<(&str, MemberAddRequest)> {
    let name = match add.arguments.as_slice() {
        [] => return Err(Failure::arguments("member name not provided")),
        [name] => name,
        all => {
            let urls = all.iter().filter(|word| word.to_lowercase().starts_with("http"));
            let hints: String =
                urls.map(|url| format!(", did you mean --peer-urls={url}")).collect();
            return Err(Failure::arguments(format!("too many arguments{hints}")));
        }
    };
    let peer_ur_ls = peer_urls(&add.peer_urls)?;
    Ok((name, MemberAddRequest { peer_ur_ls, is_learner: add.learner }))
}

pub fn update_request(update: &MemberUpdate) -> Result<(u64, MemberUpdateRequest)> {
    let id = id(&update.arguments)?;
    Ok((id, MemberUpdateRequest { id, peer_ur_ls: peer_urls(&update.peer_urls)? }))
}

fn peer_urls(urls: &[String]) -> Result<Vec<String>> {
    if urls.is_empty() {
        return Err(Failure::arguments("member peer urls not provided"));
    }
    urls.iter().try_for_each(|url| check_url(url))?;
    Ok(urls.to_vec())
}

/// Rejects the same URLs that etcd's client rejects before it sends a request.
fn check_url(url: &str) -> Result<()> {
    let refused = |text: &str| Err(Failure::error(format!("{text}: {url}")));
    let (scheme, rest) = url.trim().split_once("://").unwrap_or(("", url));
    let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
    match scheme {
        "unix" | "unixs" => Ok(()),
        "http" | "https" if !address.contains(':') => {
            refused("URL address does not have the form \"host:port\"")
        }
        "http" | "https" if !path.is_empty() => refused("URL must not contain a path"),
        "http" | "https" => Ok(()),
        _ => refused("URL scheme must be http, https, unix, or unixs"),
    }
}

/// The output of `member add`: the new member's id, and the environment variables for starting it.
pub fn added(name: &str, answer: &MemberAddResponse) -> Report {
    let member = answer.member.clone().unwrap_or_default();
    let cluster = answer.header.as_ref().map_or(0, |header| header.cluster_id);
    let kind = if member.is_learner { "added as learner to" } else { "added to" };
    let peers = answer.members.iter().flat_map(|other| {
        let name = if other.id == member.id { name } else { other.name.as_str() };
        other.peer_ur_ls.iter().map(move |url| format!("{name}={url}"))
    });
    let lines = [
        format!("Member {:16x} {kind} cluster {cluster:16x}", member.id),
        String::new(),
        format!("ETCD_NAME=\"{name}\""),
        format!("ETCD_INITIAL_CLUSTER=\"{}\"", peers.collect::<Vec<_>>().join(",")),
        format!("ETCD_INITIAL_ADVERTISE_PEER_URLS=\"{}\"", member.peer_ur_ls.join(",")),
        "ETCD_INITIAL_CLUSTER_STATE=\"existing\"".to_owned(),
    ];
    let json = |hex| {
        object()
            .with("header", header_with_ids(&answer.header, hex))
            .with("member", Json::or_null(answer.member.as_ref().map(|it| json::member(it, hex))))
            .with("members", json::members(&answer.members, hex))
    };
    Report::of_lines(lines)
        .fields_after(&answer.header, |ids| member_fields(&member, ids))
        .json(json(false))
        .hex_json(json(true))
        .protobuf(answer)
}

pub fn changed(
    what: &str,
    id: u64,
    answer: &Option<ResponseHeader>,
    members: &[rpc::Member],
) -> Report {
    let cluster = answer.as_ref().map_or(0, |header| header.cluster_id);
    let json = |hex| {
        object()
            .with("header", header_with_ids(answer, hex))
            .with("members", json::members(members, hex))
    };
    Report::of_lines([format!("Member {id:16x} {what} cluster {cluster:16x}")])
        .fields_after(answer, |ids| members.iter().flat_map(move |it| member_fields(it, ids)))
        .json(json(false))
        .hex_json(json(true))
}
