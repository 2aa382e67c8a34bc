//! Parses selections of members, links and partitions.

use std::collections::BTreeSet;

use crate::{Amount, Cursor, LinkEnd, Parsed, Pool, Split, Who, suggestion};

pub const MEMBERS_MAX: u64 = 9;
const WORDS: [&str; 7] = ["leader", "follower", "followers", "any", "all", "learner", "another"];

/// The keywords with which a selection of members can begin.
pub fn selection_words<'a>() -> impl Iterator<Item = &'a str> {
    WORDS.into_iter().chain(Amount::ALL.iter().map(|amount| amount.name()))
}

/// The members that a step can select.
#[derive(Debug, Clone, Copy)]
pub struct Scope<'a> {
    /// The names that earlier steps gave to members.
    pub names: &'a BTreeSet<String>,
    /// The initial size of the cluster.
    pub founders: usize,
    /// The highest member number that the earlier steps can create.
    pub numbers: usize,
}

impl Scope<'_> {
    pub fn who(&self, line: &mut Cursor<'_>) -> Parsed<Who> {
        self.who_before(0, line)
    }

    /// Parses a selection of members, leaving the last `arguments` numbers unread. In `drift 1 2 5000`, `arguments` is
    /// 1, so members 1 and 2 are selected.
    pub fn who_before(&self, arguments: usize, line: &mut Cursor<'_>) -> Parsed<Who> {
        let who = self.plain(arguments, line)?;
        if !line.take("except") {
            return Ok(who);
        }
        Ok(Who::Except(Box::new(who), Box::new(self.plain(arguments, line)?)))
    }

    fn plain(&self, arguments: usize, line: &mut Cursor<'_>) -> Parsed<Who> {
        let word = line.word("a member")?;
        let amount = Amount::ALL.iter().find(|amount| amount.name() == word);
        Ok(match (word, amount, word.parse()) {
            ("leader", ..) => Who::Leader,
            ("follower", ..) => Who::Follower,
            ("followers", ..) => Who::Followers,
            ("any", ..) => Who::Any,
            ("all", ..) => Who::All,
            ("learner", ..) => Who::Learner,
            (name, ..) if self.names.contains(name) => Who::Named(name.to_owned()),
            ("another", ..) => Who::Another(pool("", line)?),
            (_, Some(amount), _) => Who::Several(*amount, pool("s", line)?),
            (.., Ok(first)) => self.listed(first, arguments, line)?,
            _ => {
                let known = selection_words().chain(self.names.iter().map(String::as_str));
                return line.error(format!("`{word}` is not a member{}", suggestion(word, known)));
            }
        })
    }

    fn listed(&self, first: usize, arguments: usize, line: &mut Cursor<'_>) -> Parsed<Who> {
        let mut members = BTreeSet::from([self.member(first, line)?]);
        while line.numbers_ahead() > arguments {
            let number = line.count(1..=self.numbers as u64)?;
            if !members.insert(number) {
                return line.error(format!("member {number} is listed twice"));
            }
        }
        Ok(if members.len() == 1 { Who::Member(first) } else { Who::Listed(members) })
    }

    /// Like [`Self::who_before`], but also accepts `clients`.
    pub fn link_end(&self, arguments: usize, line: &mut Cursor<'_>) -> Parsed<LinkEnd> {
        if line.take("clients") {
            return Ok(LinkEnd::Clients);
        }
        self.who_before(arguments, line).map(LinkEnd::Members)
    }

    fn member(&self, number: usize, line: &Cursor<'_>) -> Parsed<usize> {
        let members = self.numbers;
        if !(1..=members).contains(&number) {
            return line.error(format!("there is no member {number} of {members}"));
        }
        Ok(number)
    }

    pub fn split(&self, line: &mut Cursor<'_>) -> Parsed<Split> {
        if line.take("minority") {
            Ok(Split::MinorityWith(self.one(line)?))
        } else if line.take("majority") {
            Ok(Split::MajorityWith(self.one(line)?))
        } else if line.take("ring") {
            Ok(Split::Ring)
        } else {
            self.groups(line)
        }
    }

    fn groups(&self, line: &mut Cursor<'_>) -> Parsed<Split> {
        let mut groups = Vec::new();
        let mut seen = BTreeSet::new();
        while line.take("{") {
            let mut group = BTreeSet::new();
            while !line.take("}") {
                let number = line.count(1..=MEMBERS_MAX)?;
                let member = self.member(number, line)?;
                if !seen.insert(member) {
                    return line.error(format!("member {member} is in two groups"));
                }
                group.insert(member);
            }
            groups.push(group);
        }
        if groups.len() < 2 || groups.iter().any(BTreeSet::is_empty) {
            let meant = line.suggestion();
            return line.error(format!(
                "a partition has two groups or more, such as {{1}} {{2 3}}{meant}"
            ));
        }
        // The groups must list every member, unless an earlier step adds members.
        let is_fixed = self.numbers == self.founders;
        if is_fixed && seen.len() != self.founders {
            return line.error("a partition names every member");
        }
        Ok(Split::Groups(groups))
    }

    /// Parses the selection of a step that uses only one member.
    pub fn one(&self, line: &mut Cursor<'_>) -> Parsed<Who> {
        match self.who(line)? {
            who @ (Who::Listed(_) | Who::Several(..) | Who::Except(..)) if who.count_max(2) > 1 => {
                line.error(format!("this step takes one member, not `{who}`"))
            }
            who => Ok(who),
        }
    }
}

fn pool(ending: &str, line: &mut Cursor<'_>) -> Parsed<Pool> {
    match Pool::ALL.iter().find(|pool| line.take(&format!("{}{ending}", pool.name()))) {
        Some(pool) => Ok(*pool),
        None => {
            let meant = line.suggestion();
            line.error(format!("expected `follower{ending}` or `member{ending}`{meant}"))
        }
    }
}
