//! Certificate policies (RFC 5280, 6.1). etcd asks for no policy, so they matter only if a CA requires one.

use std::collections::{BTreeMap, BTreeSet};

use super::Certificate;

/// The content of an object identifier.
type Policy = Vec<u8>;

/// `anyPolicy`, 2.5.29.32.0.
const ANY: &[u8] = &[0x55, 0x1d, 32, 0];

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Policies {
    pub(super) own: BTreeSet<Policy>,
    /// The subject's policies for each of the issuer's.
    pub(super) mappings: BTreeMap<Policy, BTreeSet<Policy>>,
    /// The number of further certificates after which a policy is required.
    pub(super) required_after: Option<u64>,
    pub(super) no_mapping_after: Option<u64>,
    pub(super) no_any_after: Option<u64>,
}

/// `chain` starts with the leaf and ends with the trusted certificate, whose own policies do not count.
pub(super) fn are_valid(chain: &[&Certificate]) -> bool {
    let [leaf, intermediates @ .., _] = chain else { return true };
    let (mut optional, mut mappable, mut with_any) = (u64::MAX, u64::MAX, u64::MAX);
    let mut expected: BTreeSet<&[u8]> = BTreeSet::from([ANY]);
    let mut all_have_policies = true;
    for certificate in intermediates.iter().rev() {
        let (policies, is_self_issued) =
            (&certificate.extensions.policies, certificate.issuer == certificate.subject);
        all_have_policies &= !policies.own.is_empty();
        let valid = narrowed(&expected, policies, with_any > 0 || is_self_issued);
        expected = valid.clone();
        expected.retain(|policy| !policies.mappings.contains_key(*policy));
        for (from, to) in policies.mappings.iter().filter(|_| mappable > 0 && all_have_policies) {
            if from == ANY || to.contains(ANY) {
                return false;
            }
            if valid.contains(&from[..]) || valid.contains(ANY) {
                expected.extend(to.iter().map(Vec::as_slice));
            }
        }
        for (left, limit) in [
            (&mut optional, policies.required_after),
            (&mut mappable, policies.no_mapping_after),
            (&mut with_any, policies.no_any_after),
        ] {
            *left = left.saturating_sub(u64::from(!is_self_issued)).min(limit.unwrap_or(u64::MAX));
        }
    }
    let is_required = optional <= 1 || leaf.extensions.policies.required_after == Some(0);
    !is_required || !narrowed(&expected, &leaf.extensions.policies, with_any > 0).is_empty()
}

/// The policies that are valid for a certificate, given those that its issuer expects.
fn narrowed<'a>(
    expected: &BTreeSet<&'a [u8]>,
    policies: &'a Policies,
    allows_any: bool,
) -> BTreeSet<&'a [u8]> {
    let named = policies.own.iter().map(Vec::as_slice).filter(|policy| *policy != ANY);
    let mut valid: BTreeSet<&[u8]> =
        named.filter(|policy| expected.contains(policy) || expected.contains(ANY)).collect();
    if allows_any && policies.own.contains(ANY) {
        valid.extend(expected);
    }
    valid
}
