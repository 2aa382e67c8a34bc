//! Lists all mutants of a source file.

use std::collections::BTreeMap;

use sim_random::{Key, Stream, Streams};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Block, Expr, Item, Signature, Stmt};

use super::mutant::{ID, Mutant};

/// Statements with these words stay. Metrics are no part of the swarm's verdict, and the checkers would notice a
/// missing report to the observer although no user would. A change of an assertion is no bug of the store.
const KEPT_STATEMENTS: [&str; 3] = ["meter", "observer", "assert_"];

pub(crate) fn list(file: &str, source: &str) -> syn::Result<Vec<Mutant>> {
    let mut sites =
        Sites { file, source, function: None, repeats: BTreeMap::new(), mutants: Vec::new() };
    sites.visit_file(&syn::parse_file(source)?);
    Ok(sites.mutants)
}

struct Sites<'a> {
    file: &'a str,
    source: &'a str,
    /// `None` outside functions, where code is evaluated during the build.
    function: Option<String>,
    /// How often each change has occurred in functions of each name.
    repeats: BTreeMap<(String, String), u64>,
    mutants: Vec<Mutant>,
}

impl<'a> Sites<'a> {
    fn text(&self, node: &impl Spanned) -> &'a str {
        &self.source[node.span().byte_range()]
    }

    fn add(&mut self, node: &impl Spanned, change: &str, replacement: String) {
        let Some(function) = self.function.clone() else { return };
        let original = self.text(node).split_whitespace().collect::<Vec<_>>().join(" ");
        let change = format!("`{original}` {change}");
        // The ids in the list of harmless mutants leave out the folder that groups the packages.
        let file =
            self.file.replacen("store/member/", "store/", 1).replacen("store/common/", "store/", 1);
        let key = Key::of(&file).text(&function).text(&change);
        let repeats = self.repeats.entry((function, change.clone())).or_default();
        *repeats += 1;
        self.mutants.push(Mutant {
            id: Streams::new(0).draw(Stream::Fault, key.number(*repeats)).bits() as u32,
            file: self.file.to_owned(),
            line: node.span().start().line,
            bytes: node.span().byte_range(),
            replacement,
            change,
        });
    }

    fn force(&mut self, condition: &Expr, value: bool) {
        if !binds(condition) {
            let code = format!("mutant_switch::pick({ID}, {}, {value})", self.text(condition));
            self.add(condition, &format!("is always {value}"), code);
        }
    }

    fn negate(&mut self, condition: &Expr) {
        let code = format!("(({}) != mutant_switch::is_on({ID}))", self.text(condition));
        self.add(condition, "is negated", code);
    }

    /// Replaces one token of an expression.
    fn exchange(&mut self, expression: &Expr, token: &impl Spanned, other: &str) {
        let (whole, token) = (expression.span().byte_range(), token.span().byte_range());
        let (before, after) =
            (&self.source[whole.start..token.start], &self.source[token.end..whole.end]);
        let original = self.text(expression);
        let code = format!(
            "(if mutant_switch::is_on({ID}) {{ {before}{other}{after} }} else {{ {original} }})"
        );
        self.add(expression, &format!("uses `{other}`"), code);
    }

    fn shift_boundary(&mut self, expression: &Expr, comparison: &syn::ExprBinary, other: &str) {
        let (left, right) = (self.text(&comparison.left), self.text(&comparison.right));
        let own = self.text(&comparison.op);
        let pick = format!("mutant_switch::pick({ID}, *l {own} *r, *l {other} *r)");
        let code = format!("(match (&({left}), &({right})) {{ (l, r) => {pick} }})");
        self.add(expression, &format!("uses `{other}`"), code);
    }

    fn binary(&mut self, expression: &Expr, binary: &syn::ExprBinary) {
        match binary.op {
            BinOp::Lt(_) => self.shift_boundary(expression, binary, "<="),
            BinOp::Le(_) => self.shift_boundary(expression, binary, "<"),
            BinOp::Gt(_) => self.shift_boundary(expression, binary, ">="),
            BinOp::Ge(_) => self.shift_boundary(expression, binary, ">"),
            BinOp::Eq(_) | BinOp::Ne(_) => self.negate(expression),
            BinOp::Add(_) => self.exchange(expression, &binary.op, "-"),
            BinOp::Sub(_) => self.exchange(expression, &binary.op, "+"),
            BinOp::And(_) | BinOp::Or(_) => {
                let neutral = matches!(binary.op, BinOp::And(_));
                self.force(&binary.left, neutral);
                self.force(&binary.right, neutral);
            }
            _ => {}
        }
    }

    fn function(&mut self, attributes: &[Attribute], signature: &Signature, body: &Block) {
        let is_assertion = signature.ident.to_string().starts_with("assert_");
        if !is_assertion && signature.constness.is_none() && !is_conditional(attributes) {
            let outer = self.function.replace(signature.ident.to_string());
            self.visit_block(body);
            self.function = outer;
        }
    }
}

impl Visit<'_> for Sites<'_> {
    fn visit_item(&mut self, item: &Item) {
        match item {
            Item::Fn(function) => self.function(&function.attrs, &function.sig, &function.block),
            Item::Mod(module) if !is_conditional(&module.attrs) => visit::visit_item(self, item),
            Item::Impl(block) if !is_conditional(&block.attrs) => visit::visit_item(self, item),
            _ => {}
        }
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        self.function(&method.attrs, &method.sig, &method.block);
    }

    fn visit_stmt(&mut self, statement: &Stmt) {
        let text = self.text(statement);
        if KEPT_STATEMENTS.iter().any(|word| text.contains(word)) && has_only_effects(statement) {
            return;
        }
        // A value that is dropped on one path only would stay in the future of an async function.
        if has_only_effects(statement) && !text.starts_with("drop(") {
            self.add(
                statement,
                "is deleted",
                format!("if !mutant_switch::is_on({ID}) {{ {text} }}"),
            );
        }
        visit::visit_stmt(self, statement);
    }

    fn visit_expr(&mut self, expression: &Expr) {
        match expression {
            Expr::Binary(binary) => self.binary(expression, binary),
            Expr::If(branch) => {
                self.force(&branch.cond, true);
                self.force(&branch.cond, false);
            }
            Expr::MethodCall(call) if call.method == "min" => {
                self.exchange(expression, &call.method, "max");
            }
            Expr::MethodCall(call) if call.method == "max" => {
                self.exchange(expression, &call.method, "min");
            }
            _ => {}
        }
        visit::visit_expr(self, expression);
    }
}

fn is_conditional(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident("cfg"))
}

/// Whether a condition contains `let`.
fn binds(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(binary) => binds(&binary.left) || binds(&binary.right),
        _ => false,
    }
}

/// Whether a statement is a call or an assignment.
fn has_only_effects(statement: &Stmt) -> bool {
    use Expr::{Assign, Await, Binary, Call, MethodCall, Try};
    let Stmt::Expr(expression, Some(_)) = statement else { return false };
    matches!(expression, Assign(_) | Await(_) | Binary(_) | Call(_) | MethodCall(_) | Try(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::apply;

    const SOURCE: &str = "
        const LIMIT: u64 = 1 + 2;
        fn append(&mut self) {
            // Größe
            if let Some(last) = self.last && last < LIMIT {
                self.sync();
                self.meter.count(last + 1);
            }
        }
        #[cfg(test)]
        mod tests { fn test() { check(); } }
    ";

    #[test]
    fn only_the_code_of_the_member_is_changed() {
        let mutants = list("log.rs", SOURCE).unwrap();
        let changes: Vec<_> = mutants.iter().map(|mutant| (mutant.line, &*mutant.change)).collect();
        let expected = [
            (5, "`last < LIMIT` is always true"),
            (5, "`last < LIMIT` uses `<=`"),
            (6, "`self.sync();` is deleted"),
        ];
        assert_eq!(changes, expected);
    }

    #[test]
    fn the_mutated_source_has_a_switch_for_each_mutant() {
        let mutants = list("log.rs", SOURCE).unwrap();
        let text = apply(SOURCE, vec![&mutants[2].edit(), &mutants[1].edit()]);
        syn::parse_file(&text).unwrap();
        let switch =
            format!("if !mutant_switch::is_on(0x{}) {{ self.sync(); }}", mutants[2].name());
        assert!(text.contains(&switch) && text.contains("*l < *r, *l <= *r"));
    }

    #[test]
    fn ids_survive_edits_elsewhere() {
        let ids = |source| -> Vec<u32> {
            list("log.rs", source).unwrap().iter().map(|mutant| mutant.id).collect()
        };
        let edited = format!("fn other() {{ self.sync(); }}\n{SOURCE}");
        assert_eq!(ids(&edited)[1..], ids(SOURCE));
    }
}
