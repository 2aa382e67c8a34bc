//! Turns a patched file into insertions that have an effect only while a switch is on.

use std::ops::Range;

use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Item, Member, UseTree};

use crate::build::Edit;

/// Precedes a patched body.
pub(crate) const RETURN: &str = "/*patched*/ return";

/// An item, a field or one imported name.
#[derive(Debug)]
struct Part {
    /// The header of the enclosing item. Empty at the top of the file.
    scope: String,
    /// The text that a patch must not change, without comments and white space.
    header: String,
    text: String,
    /// A function's block, or the braces around further parts.
    braces: Option<Range<usize>>,
    kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// An item of a trait's implementation. Its mere presence changes what the program does.
    Override,
    Scope,
    Field,
    Import,
    Other,
}

struct Parts<'a> {
    source: &'a str,
    scope: String,
    in_trait_impl: bool,
    list: Vec<Part>,
}

impl Parts<'_> {
    fn of(source: &str) -> Result<Vec<Part>, String> {
        let mut parts = Parts { source, scope: String::new(), in_trait_impl: false, list: vec![] };
        parts.visit_file(&syn::parse_file(source).map_err(|error| error.to_string())?);
        Ok(parts.list)
    }

    fn add(&mut self, kind: Kind, whole: Span, braces: Option<Span>) -> String {
        let (whole, braces) = (whole.byte_range(), braces.map(|span| span.byte_range()));
        let header = &self.source[whole.start..braces.as_ref().map_or(whole.end, |it| it.start)];
        let lines = header.lines().filter(|line| !line.trim_start().starts_with("//"));
        let header = lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
        let text = self.source[whole].to_owned() + if kind == Kind::Field { "," } else { "" };
        let scope = format!("{} {header}", self.scope);
        self.list.push(Part { scope: self.scope.clone(), header, text, braces, kind });
        scope
    }

    fn import(&mut self, prefix: &str, tree: &UseTree) {
        match tree {
            UseTree::Path(path) => self.import(&format!("{prefix}{}::", path.ident), &path.tree),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.import(prefix, tree)),
            leaf => {
                let text = format!("{prefix}{};", &self.source[leaf.span().byte_range()]);
                let (scope, text) = (self.scope.clone(), text.replace("::self", ""));
                let header = text.clone();
                self.list.push(Part { scope, header, text, braces: None, kind: Kind::Import });
            }
        }
    }
}

impl Visit<'_> for Parts<'_> {
    fn visit_item(&mut self, item: &Item) {
        let braces = match item {
            Item::Use(import) => {
                let (start, end) = (item.span().byte_range(), import.tree.span().byte_range());
                let lines = self.source[start.start..end.start].lines();
                let lines = lines.filter(|line| !line.trim().starts_with("//"));
                return self.import(&lines.collect::<String>(), &import.tree);
            }
            Item::Fn(it) => {
                return drop(self.add(Kind::Other, it.span(), Some(it.block.span())));
            }
            Item::Impl(block) => block.brace_token,
            Item::Trait(block) => block.brace_token,
            Item::Mod(syn::ItemMod { content: Some((braces, _)), .. }) => *braces,
            Item::Struct(syn::ItemStruct { fields: syn::Fields::Named(it), .. }) => it.brace_token,
            _ => return drop(self.add(Kind::Other, item.span(), None)),
        };
        let scope = self.add(Kind::Scope, item.span(), Some(braces.span.join()));
        let outer = std::mem::replace(&mut self.scope, scope);
        self.in_trait_impl = matches!(item, Item::Impl(block) if block.trait_.is_some());
        visit::visit_item(self, item);
        self.scope = outer;
    }

    fn visit_impl_item(&mut self, item: &syn::ImplItem) {
        let body = if let syn::ImplItem::Fn(it) = item { Some(it.block.span()) } else { None };
        let kind = if self.in_trait_impl { Kind::Override } else { Kind::Other };
        self.add(kind, item.span(), body);
    }

    fn visit_trait_item(&mut self, item: &syn::TraitItem) {
        let body = if let syn::TraitItem::Fn(it) = item { it.default.as_ref() } else { None };
        self.add(Kind::Other, item.span(), body.map(Spanned::span));
    }

    fn visit_field(&mut self, field: &syn::Field) {
        self.add(Kind::Field, field.span(), None);
    }
}

/// The insertions that give `old` the behaviour of `new` while the switch `id` is on.
pub(super) fn edits(id: u32, file: &str, old: &str, new: &str) -> Result<Vec<Edit>, String> {
    let insert = |at: usize, text| Edit { id, file: file.to_owned(), bytes: at..at, text };
    if old.is_empty() {
        return Ok(vec![insert(0, new.to_owned())]);
    }
    let (before, after) = (Parts::of(old)?, Parts::of(new)?);
    let find = |parts: &[Part], part: &Part| {
        parts.iter().position(|it| (&it.scope, &it.header) == (&part.scope, &part.header))
    };
    let refuse = |part: &Part| Err(format!("no switch can change `{}`", part.header));
    let mut removed = before.iter().filter(|part| find(&after, part).is_none());
    if let Some(part) = removed.find(|part| part.kind != Kind::Import) {
        return refuse(part);
    }
    let mut edits = Vec::new();
    for part in &after {
        if let Some(known) = find(&before, part) {
            if let (Some(original), Some(patched)) = (&before[known].braces, part.braces.clone())
                && part.kind != Kind::Scope
                && old[original.clone()] != new[patched.clone()]
            {
                // Both bodies never run in one call, so they share the memory of an async function's future.
                let (switch, body) = (format!("mutant_switch::is_on(0x{id:08x})"), &new[patched]);
                let branch = format!("if {switch} {{ {RETURN} {body}; }}");
                edits.push(insert(original.start + 1, branch));
            }
            continue;
        }
        let scope = before.iter().find(|it| format!("{} {}", it.scope, it.header) == part.scope);
        let at = match (scope.and_then(|scope| scope.braces.as_ref()), part.kind) {
            (Some(_), Kind::Override) => return refuse(part),
            _ if part.header.contains(" Drop for ") => return refuse(part),
            (Some(braces), Kind::Field) => braces.start + 1,
            (Some(braces), _) => braces.end - 1,
            (None, _) if part.scope.is_empty() => old.len(),
            // The enclosing item is new too, and contains this part.
            (None, _) => continue,
        };
        edits.push(insert(at, format!("\n{}\n", part.text)));
    }
    Ok(edits)
}

/// Gives the fields that patches add their default values, in the code of the file that does not know them.
pub(crate) fn fill_fields(original: &str, mutated: &str) -> String {
    let (Ok(old), Ok(new)) = (syn::parse_file(original), syn::parse_file(mutated)) else {
        return mutated.to_owned();
    };
    let known = fields(&old);
    let added = fields(&new).into_iter().filter(|field| !known.contains(field)).collect();
    let mut gaps = Gaps { added, self_type: None, list: Vec::new() };
    gaps.visit_file(&new);
    gaps.list.sort();
    let mut text = mutated.to_owned();
    gaps.list.iter().rev().for_each(|(at, filling)| text.insert_str(*at, filling));
    text
}

/// The names of each struct and its fields.
fn fields(file: &syn::File) -> Vec<(&syn::Ident, &syn::Ident)> {
    let structs = file.items.iter().filter_map(|item| match item {
        Item::Struct(it) => {
            Some(it.fields.iter().flat_map(|field| Some(&it.ident).zip(field.ident.as_ref())))
        }
        _ => None,
    });
    structs.flatten().collect()
}

struct Gaps<'a> {
    added: Vec<(&'a syn::Ident, &'a syn::Ident)>,
    self_type: Option<&'a syn::Ident>,
    list: Vec<(usize, String)>,
}

impl<'a> Gaps<'a> {
    fn fill(&mut self, path: &'a syn::Path, open: Span, present: &[&Member], value: &str) {
        let named = path.segments.last().map(|last| &last.ident);
        let named = if path.is_ident("Self") { self.self_type } else { named };
        for (_, field) in self.added.iter().filter(|(owner, _)| Some(*owner) == named) {
            if !present.iter().any(|it| matches!(it, Member::Named(name) if name == *field)) {
                self.list.push((open.byte_range().end, format!(" {field}: {value},")));
            }
        }
    }
}

impl<'a> Visit<'a> for Gaps<'a> {
    fn visit_item_impl(&mut self, block: &'a syn::ItemImpl) {
        if let syn::Type::Path(own) = &*block.self_ty {
            self.self_type = own.path.segments.last().map(|last| &last.ident);
        }
        visit::visit_item_impl(self, block);
    }

    fn visit_expr_struct(&mut self, it: &'a syn::ExprStruct) {
        if it.rest.is_none() {
            let present: Vec<_> = it.fields.iter().map(|field| &field.member).collect();
            self.fill(&it.path, it.brace_token.span.open(), &present, "Default::default()");
        }
        visit::visit_expr_struct(self, it);
    }

    fn visit_pat_struct(&mut self, it: &'a syn::PatStruct) {
        let present: Vec<_> = it.fields.iter().map(|field| &field.member).collect();
        self.fill(&it.path, it.brace_token.span.open(), &present, "_");
        visit::visit_pat_struct(self, it);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::apply;

    const OLD: &str = "use a::b; const N: u8 = 1; struct S { x: u8 }
        impl S { fn new() -> Self { Self { x: N } } fn get(&self) -> u8 { self.x } }
        impl T for S {}";

    fn patched(id: u32, from: &str, to: &str) -> Result<Vec<Edit>, String> {
        edits(id, "s.rs", OLD, &OLD.replace(from, to))
    }

    #[test]
    fn patches_share_a_function_and_add_imports_and_fields() {
        let changes =
            [("self.x", "1"), ("self.x", "2"), ("a::b", "a::{b, c}"), ("x: u8", "x: u8, y: u8")];
        let all = (1..).zip(changes).flat_map(|(id, (from, to))| patched(id, from, to).unwrap());
        let text = fill_fields(OLD, &apply(OLD, all.collect::<Vec<_>>().iter().collect()));
        syn::parse_file(&text).unwrap();
        let second = format!("is_on(0x00000002) {{ {RETURN} {{ 2 }}; }}");
        for part in ["is_on(0x00000001)", &second, "use a::c;", "{ y: Default::default(), x: N }"] {
            assert!(text.contains(part), "{part} is not in {text}");
        }
    }

    #[test]
    fn a_change_outside_a_function_is_refused() {
        for (from, to) in [("= 1", "= 2"), ("&self", "self"), ("S {}", "S { fn f() {} }")] {
            assert!(patched(1, from, to).unwrap_err().starts_with("no switch can change"));
        }
    }
}
