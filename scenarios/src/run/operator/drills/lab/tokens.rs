//! Presents forged signed tokens, and starts a member with keys that do not fit.

use std::collections::BTreeSet;
use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::config::{AuthToken, JwtOptions};
use detcd_node::grpc::Channel;
use detcd_node::runtime::Runtime;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use serde_json::{Value, json};
use sim::SimRuntime;

use super::{Experiment, Lab, settings, wait};
use crate::run::cluster::config::{ED25519_CERTIFICATE, ED25519_KEY, RSA_KEY};
use crate::run::operator::drills::login::{Login, ROOT, enable_auth};
use crate::run::operator::drills::requests::{
    accepted, answer, download_snapshot, refused, succeed,
};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "signed tokens",
    settings: |_| settings(1, |it| it.auth_token = signed_with("HS256", b"", SECRET)),
    perform: |lab| perform(lab).boxed(),
};

pub(super) const AFTER_SNAPSHOTS: Experiment = Experiment {
    name: "tokens after snapshots",
    settings: |_| settings(3, |it| (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1)),
    perform: |lab| miss_new_password(lab).boxed(),
};

const SECRET: &[u8] = b"a secret";
const TTL: Duration = Duration::from_secs(3);
const P256_KEY: &[u8] = include_bytes!("../../../../../../sim/certificates/token-p256.key");
/// Too short for the padding of PS512.
const SHORT_KEY: &[u8] = include_bytes!("../../../../../../sim/certificates/token-short.key");
const PASSWORD_BYTES_MAX: usize = 72;
const OTHER_CERTIFICATE: &[u8] = include_bytes!("../../../../../../sim/certificates/authority.crt");

/// Each private key with the methods that can use it.
const PRIVATE_KEYS: [(&[u8], &[&str]); 4] = [
    (RSA_KEY, &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]),
    (P256_KEY, &["ES256"]),
    (ED25519_KEY, &["EdDSA"]),
    (SECRET, &[]),
];
const METHODS: [&str; 7] = ["RS256", "RS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"];

/// Each method with its public and its private key, and a part of the error.
const WRONG_KEYS: [(&str, &[u8], &[u8], &str); 6] = [
    ("PS512", b"", SHORT_KEY, "too short"),
    ("none", b"", SECRET, "is not known"),
    ("HS256", b"", b"", "missing key data"),
    ("RS256", b"", b"", "missing key data"),
    ("RS256", ED25519_CERTIFICATE, b"", "public key cannot be used"),
    ("EdDSA", OTHER_CERTIFICATE, ED25519_KEY, "don't match"),
];

fn signed_with(method: &str, public: &[u8], private: &[u8]) -> AuthToken {
    let (public_key, private_key) = (public.to_vec(), private.to_vec());
    AuthToken::Jwt(JwtOptions { method: method.to_owned(), public_key, private_key, ttl: TTL })
}

fn forge(method: &str, claims: &Value, secret: &[u8]) -> String {
    let parts = [&json!({ "alg": method }), claims].map(|part| BASE64.encode(part.to_string()));
    let signature =
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), parts.join(".").as_bytes());
    format!("{}.{}", parts.join("."), BASE64.encode(signature))
}

impl Lab {
    async fn expect_token(&self, token: String, is_valid: bool, case: &str) -> Checked {
        let login = Login { channel: self.channel(1).await?, token };
        let answer = login.call("Range", RangeRequest::key("a")).await;
        match is_valid {
            true => accepted(&format!("a token with {case}"), answer),
            false => refused(&format!("a token with {case}"), answer, Error::InvalidAuthToken),
        }
    }

    fn restart_with_keys(&self, method: &str, public: &[u8], private: &[u8]) {
        self.members.cluster.kill(1);
        let keys = signed_with(method, public, private);
        self.members.cluster.restart_founder_with(1, |config| config.auth_token = keys);
    }

    async fn try_wrong_keys(&self) -> Checked {
        let mut cases = WRONG_KEYS.to_vec();
        for (key, fitting) in PRIVATE_KEYS {
            let others = METHODS.into_iter().filter(|method| !fitting.contains(method));
            cases.extend(others.map(|method| (method, &b""[..], key, "has no such key")));
        }
        for (method, public, private, reason) in cases {
            self.restart_with_keys(method, public, private);
            self.await_refusal(1, &format!("wrong keys for {method}"), reason).await?;
        }
        Ok(())
    }

    /// Each letter of a simple token varies between logins.
    async fn check_simple_tokens(&self) -> Checked {
        const LETTERS: usize = 16;
        self.members.cluster.kill(1);
        self.members.cluster.restart_founder_with(1, |it| it.auth_token = AuthToken::Simple);
        let mut tokens = Vec::new();
        for _ in 0..8 {
            tokens.push(accepted("a login", self.log_in_as_root().await?)?);
        }
        let letter = |token: &String, place| token.chars().nth(place);
        let varies = |place| tokens.iter().any(|it| letter(it, place) != letter(&tokens[0], place));
        let has_length = tokens.iter().all(|token| token.find('.') == Some(LETTERS));
        require(has_length && (0..LETTERS).all(varies), || format!("{tokens:?} are not random"))
    }

    async fn log_in_as_root(&self) -> Checked<Result<String, tonic::Status>> {
        let login = AuthenticateRequest { name: ROOT.into(), password: ROOT.into() };
        Ok(answer(self.ready().await?.auth().authenticate(login)).await.map(|it| it.token))
    }
}

/// bcrypt would ignore the end of a longer password.
async fn try_long_passwords(client: &Client<Channel>) -> Checked {
    for bytes in [PASSWORD_BYTES_MAX + 1, PASSWORD_BYTES_MAX] {
        let add = AuthUserAddRequest::new("verbose", &"p".repeat(bytes));
        let added = answer(client.auth().user_add(add)).await;
        require(added.is_ok() == (bytes == PASSWORD_BYTES_MAX), || {
            format!("a password of {bytes} bytes gives {added:?}")
        })?;
    }
    Ok(())
}

/// Each letter of a salt varies between users.
async fn check_salts(client: &Client<Channel>) -> Checked {
    const SALT: std::ops::Range<usize> = 7..28;
    const USERS: usize = 8;
    for user in 0..USERS {
        let add = AuthUserAddRequest::new(&format!("twin{user}"), "the same");
        succeed("adding a user", client.auth().user_add(add)).await?;
    }
    let file = download_snapshot(client).await?;
    let hashes: Vec<_> = file.windows(SALT.end).filter(|it| it.starts_with(b"$2a$")).collect();
    let varies = |place: usize| hashes.iter().any(|it| it[place] != hashes[0][place]);
    let is_each_new = hashes.iter().collect::<BTreeSet<_>>().len() == USERS;
    require(is_each_new && SALT.clone().all(varies), || {
        format!("the {} salts have equal parts", hashes.len())
    })
}

async fn perform(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    check_salts(&client).await?;
    try_long_passwords(&client).await?;
    let issued = enable_auth(&client, lab.channel(1).await?).await?.token;
    lab.expect_token(issued.clone(), true, "the member's signature").await?;
    let status = succeed("the status", client.auth().auth_status(AuthStatusRequest {})).await?;
    // The clocks differ by some milliseconds, so the requests must not come near the end of a second.
    let into_second = Duration::from_nanos(SimRuntime::wall_clock().subsec_nanos().into());
    SimRuntime::sleep(Duration::from_millis(1_100) - into_second).await;
    let (now, valid) = (
        SimRuntime::wall_clock().as_secs(),
        json!({ "username": ROOT, "revision": status.auth_revision }),
    );
    for (claim, value, is_valid) in [
        ("exp", json!(now + 1), true),
        ("exp", json!(now), false),
        ("exp", json!(0), true),
        ("exp", json!("never"), false),
        ("nbf", json!(now), true),
        ("nbf", json!(now + 1), false),
        ("username", Value::Null, false),
        ("revision", Value::Null, false),
    ] {
        let (case, mut claims) = (format!("{claim} {value} at {now}"), valid.clone());
        claims[claim] = value;
        lab.expect_token(forge("HS256", &claims, SECRET), is_valid, &case).await?;
    }
    let token = forge("HS256", &json!({ "username": ROOT, "revision": 0 }), SECRET);
    let login = Login { channel: lab.channel(1).await?, token };
    refused("revision 0", login.call("Range", RangeRequest::key("a")).await, Error::UserEmpty)?;
    lab.expect_token(forge("HS256", &valid, b"a guess"), false, "a wrong signature").await?;
    lab.expect_token(forge("none", &valid, SECRET), false, "another method").await?;
    SimRuntime::sleep(TTL).await;
    lab.expect_token(issued, false, "an expired lifetime").await?;

    lab.try_wrong_keys().await?;
    // ECDSA signatures are random, so a login would make the run irreproducible.
    lab.restart_with_keys("ES256", b"", P256_KEY);
    lab.ready().await?;
    lab.expect_token(forge("ES256", &valid, SECRET), false, "a signature of HS256").await?;
    let mut token = String::new();
    for (method, private) in [("HS384", SECRET), ("RS512", RSA_KEY), ("EdDSA", ED25519_KEY)] {
        lab.restart_with_keys(method, b"", private);
        token = accepted("a login", lab.log_in_as_root().await?)?;
        lab.expect_token(token.clone(), true, method).await?;
        lab.expect_token(forge(method, &valid, SECRET), false, "a signature of HS256").await?;
    }
    lab.restart_with_keys("EdDSA", ED25519_CERTIFICATE, b"");
    let error = lab.log_in_as_root().await?.err();
    require(error.as_ref().is_some_and(|it| it.message().contains("verify-only")), || {
        format!("a login without a private key gives {error:?}")
    })?;
    lab.expect_token(token, true, "another member's signature").await?;
    lab.check_simple_tokens().await
}

/// A follower learns of a new password only from a snapshot. The follower must still refuse the earlier token.
async fn miss_new_password(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let mut root = enable_auth(&client, lab.channel(1).await?).await?;
    let old = Login { channel: lab.channel(3).await?, token: root.token.clone() };
    old.change("Range", RangeRequest::key("a")).await?;
    lab.members.cluster.isolate(3);
    // The leader's stream to the follower times out on this put, so it cannot deliver later entries.
    root.change("Put", PutRequest::new("a", "")).await?;
    wait(2_000).await;
    let change = AuthUserChangePasswordRequest {
        name: ROOT.into(),
        password: ROOT.into(),
        ..Default::default()
    };
    root.change("UserChangePassword", change).await?;
    root.token = accepted(
        "a login",
        answer(
            client
                .auth()
                .authenticate(AuthenticateRequest { name: ROOT.into(), password: ROOT.into() }),
        )
        .await,
    )?
    .token;
    // The leader purges its log in batches.
    for _ in 0..80 {
        root.change("Put", PutRequest::new("a", "")).await?;
    }
    wait(1_500).await;
    lab.members.cluster.heal_all();
    lab.await_service(3).await?;
    lab.require_snapshot(3)?;
    let old = Login { channel: lab.channel(3).await?, ..old };
    refused(
        "an earlier token",
        old.call("Range", RangeRequest::key("a")).await,
        Error::InvalidAuthToken,
    )
}
