//! The settings of the process, from its arguments, its environment or a configuration file.

mod arguments;
mod default_host;
mod environment;
mod file;
mod flag;
mod gates;
mod help;
#[cfg(test)]
mod reference;
mod table;
mod value;
mod yaml;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::sync::Arc;

use detcd_node::config::{
    AuthToken, ClusterState, Config, Retention, SEVERAL_BOOTSTRAP_FLAGS, Url, parse_integer,
};

use self::arguments::Arguments;
use self::flag::{Effect, Flag};
use self::value::Value as _;
use crate::audit::Audit;
use crate::live::Move;
use crate::logging::Logging;
use crate::srv::Srv;
use crate::traces::{SAMPLING_RATE_MAX, Tracing};

/// etcd's exit codes.
const BAD_ARGUMENT: u8 = 2;
const BAD_SETTING: u8 = 1;

/// The arguments and variables of a process.
pub(crate) type Invocation = (Vec<OsString>, Vec<(OsString, OsString)>);

/// What the process must do.
#[derive(Debug)]
pub(crate) enum Task {
    Help(String),
    Version,
    Run(Box<Settings>),
}

#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) config: Config,
    pub(crate) data_dir: String,
    /// The value of `--wal-dir`; empty if the write-ahead log is in the data directory.
    pub(crate) wal_dir: String,
    /// Validity of the certificates that the process creates, in years.
    pub(crate) certificate_years: u32,
    pub(crate) srv: Option<Srv>,
    pub(crate) audit: Option<Audit>,
    pub(crate) skips_fsync: bool,
    pub(crate) shares_ports: bool,
    pub(crate) serves_profiles: bool,
    pub(crate) logging: Logging,
    pub(crate) tracing: Option<Tracing>,
    /// Warnings to log once logging has started, for example about settings without effect.
    pub(crate) warnings: Vec<String>,
    /// The running etcd from which these settings come.
    pub(crate) moving: Option<Arc<Move>>,
    values: Values,
}

impl Settings {
    /// The arguments and variables from which these settings were read.
    pub(crate) fn invocation(&self) -> Invocation {
        match &self.moving {
            Some(moving) => moving.invocation.clone(),
            None => (std::env::args_os().collect(), std::env::vars_os().collect()),
        }
    }

    /// The flags that changed in `new` but take effect only after a restart.
    pub(crate) fn needing_restart(&self, new: &Self) -> Vec<&'static str> {
        let reloaded = self.config.reloaded(&new.config);
        let needs_restart = |flag: &&Flag| match (flag.effect(), flag.name()) {
            (_, "log-level" | "auto-compaction-mode" | "auto-compaction-retention") => false,
            (Effect::Config(field), _) => (field.get)(&reloaded) != (field.get)(&new.config),
            (Effect::Process { .. }, name) => text(&self.values, name) != text(&new.values, name),
            _ => false,
        };
        table::FLAGS.iter().filter(needs_restart).map(Flag::name).collect()
    }
}

/// The error messages and the exit code for invalid settings.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) problems: Vec<String>,
    pub(crate) exit_code: u8,
}

/// A value and its origin: a flag, a variable, or a line of the configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Given {
    value: String,
    origin: String,
}

/// The explicitly set values, by flag name. Defaults are not included.
type Values = BTreeMap<&'static str, Given>;

/// The values read from flags, variables or a file, with the errors and warnings about them.
#[derive(Debug, Default)]
struct Source {
    values: Values,
    problems: Vec<String>,
    warnings: Vec<String>,
}

impl Source {
    fn give(&mut self, flag: &Flag, value: &str, origin: String) {
        self.values.insert(flag.name(), Given { value: value.to_owned(), origin });
    }
}

/// Reads the settings like etcd: if there is a configuration file, flags and environment variables
/// are ignored.
pub(crate) fn read(
    arguments: impl IntoIterator<Item = OsString>,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Task, Refusal> {
    let Arguments { mut source, stray, wants_help } = Arguments::parse(arguments);
    if wants_help {
        return Ok(Task::Help(help::text()));
    }
    if !source.problems.is_empty() {
        return Err(Refusal { problems: source.problems, exit_code: BAD_ARGUMENT });
    }
    if let Some(stray) = stray {
        let problem = format!("{stray:?} is not a valid flag");
        return Err(Refusal { problems: vec![problem], exit_code: BAD_SETTING });
    }
    if source.values.get("version").is_some_and(|given| given.value == "true") {
        return Ok(Task::Version);
    }
    let environment = environment::read(variables, &source.values);
    let path = source.values.get("config-file").or(environment.values.get("config-file"));
    let path = path.map(|given| given.value.clone()).filter(|path| !path.is_empty());
    if let Some(path) = path {
        let given = source.values.into_iter().chain(environment.values);
        let ignored = given.filter(|(name, _)| *name != "config-file");
        let ignored: Vec<String> = ignored.map(|(_, given)| given.origin).collect();
        source = read_file(&path);
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            source.warnings.push(format!("{path} replaces all other settings; ignored: {ignored}"));
        }
    } else {
        source.values.extend(environment.values);
        source.problems.extend(environment.problems);
        source.warnings.extend(environment.warnings);
        if let Some(Given { value, origin }) = source.values.get("v2-deprecation") {
            source
                .problems
                .extend(value::v2_stage(value).err().map(|it| format!("{origin}: {it}")));
        }
    }
    let settings = settings(source);
    settings
        .map(|settings| Task::Run(Box::new(settings)))
        .map_err(|problems| Refusal { problems, exit_code: BAD_SETTING })
}

fn read_file(path: &str) -> Source {
    match fs::read(path) {
        Ok(content) => file::parse(path, &content),
        Err(error) => Source {
            problems: vec![format!(
                "cannot read the configuration file {path}: {error}; check --config-file"
            )],
            ..Source::default()
        },
    }
}

/// The value of a flag that is not part of `Config`, or its default if the flag is unset or empty.
fn text<'a>(values: &'a Values, name: &str) -> &'a str {
    match values.get(name) {
        Some(given) if !given.value.is_empty() => &given.value,
        _ => table::find(name).map_or("", Flag::default_text),
    }
}

/// Builds and validates the settings. On failure, returns every problem, not just the first.
fn settings(mut source: Source) -> Result<Settings, Vec<String>> {
    let config = member_config(&mut source);
    let Source { values, mut problems, mut warnings } = source;
    let text = |name| text(&values, name);
    let certificate_years = certificate_years(text("self-signed-cert-validity"));
    let certificate_years = certificate_years.map_err(|problem| problems.push(problem));
    let logging = logging(&values).map_err(|problem| problems.push(problem));
    let tracing = tracing(&values).map_err(|problem| problems.push(problem));
    let audit = Audit::parse(text).map_err(|problem| problems.push(problem)).unwrap_or_default();
    if let Some(logger) = values.get("logger").filter(|given| given.value != "zap") {
        problems.push(format!("{}: the only value is \"zap\"", logger.origin));
    }
    let serves_profiles = text("enable-pprof") == "true" || text("log-level") == "debug";
    let skips_fsync = text("unsafe-no-fsync") == "true";
    if skips_fsync {
        warnings.push("--unsafe-no-fsync is set: a power loss can destroy the data".to_owned());
    }
    let srv = Srv {
        domain: text("discovery-srv").to_owned(),
        service_name: text("discovery-srv-name").to_owned(),
    };
    let srv = Some(srv).filter(|srv| !srv.domain.is_empty());
    if srv.is_some()
        && !(config.initial_cluster.is_empty() && config.discovery.endpoints.is_empty())
    {
        problems.push(SEVERAL_BOOTSTRAP_FLAGS.to_owned());
    }
    problems.extend(config.validate().err().into_iter().flatten());
    let data_dir = match text("data-dir") {
        "" => format!("{}.etcd", config.name),
        given => given.to_owned(),
    };
    let wal_dir = text("wal-dir").to_owned();
    match (logging, tracing, certificate_years) {
        (Ok(logging), Ok(tracing), Ok(certificate_years)) if problems.is_empty() => Ok(Settings {
            config,
            data_dir,
            wal_dir,
            certificate_years,
            srv,
            audit,
            skips_fsync,
            shares_ports: text("socket-reuse-port") == "true",
            serves_profiles,
            logging,
            tracing,
            warnings,
            moving: None,
            values,
        }),
        _ => Err(problems),
    }
}

fn member_config(Source { values, problems, warnings }: &mut Source) -> Config {
    let mut config = Config::default();
    for (name, Given { value, origin }) in values.iter() {
        let Some(flag) = table::find(name) else { continue };
        match flag.effect() {
            Effect::Config(field) => {
                if let Err(problem) = (field.set)(&mut config, value) {
                    problems.push(format!("{origin}: {problem}"));
                }
            }
            Effect::Process { .. } | Effect::Ignored { .. } | Effect::SameAs(_) => {}
            Effect::Fixed { default, reason } => {
                if !value::is_same(value, default) {
                    warnings.push(format!("{origin} has no effect: {reason}"));
                }
            }
            Effect::Unsupported { default, advice } => {
                if !value::is_same(value, default) {
                    problems.push(format!("{origin} is not supported; {advice}"));
                }
            }
        }
    }
    let text = |name| text(values, name);
    match AuthToken::parse(text("auth-token"), |path| fs::read(path)) {
        Ok(token) => config.auth_token = token,
        Err(error) => problems.push(error.to_string()),
    }
    match Retention::parse(text("auto-compaction-mode"), text("auto-compaction-retention")) {
        Ok(retention) => config.auto_compaction = retention,
        Err(problem) => problems.push(format!("--auto-compaction-retention: {problem}")),
    }
    warnings.extend(without_effect(&mut config));
    default_host::advertise(&mut config, default_host::address);
    let founders = config.others().len() + 1;
    if config.initial_cluster_state == ClusterState::New && founders.is_multiple_of(2) {
        let odd = founders - 1;
        warnings.push(format!(
            "a cluster of {founders} members survives no more failures than a cluster of {odd}"
        ));
    }
    if values.contains_key("listen-client-urls") && !values.contains_key("advertise-client-urls") {
        let urls = config.advertise_client_urls.join(",");
        warnings.push(format!(
            "--advertise-client-urls is not set, so other members tell clients to use {urls}"
        ));
    }
    config
}

fn logging(values: &Values) -> Result<Logging, String> {
    let text = |name| text(values, name);
    let mut logging = Logging::parse(text("log-level"), text("log-format"), text("log-outputs"))?;
    if text("enable-log-rotation") == "true" {
        logging.rotate(text("log-rotation-config-json"))?;
    }
    Ok(logging)
}

fn tracing(values: &Values) -> Result<Option<Tracing>, String> {
    if text(values, "enable-distributed-tracing") != "true" {
        return Ok(None);
    }
    let [address, service_name, instance_id, rate] =
        ["address", "service-name", "instance-id", "sampling-rate"]
            .map(|name| text(values, &format!("distributed-tracing-{name}")).to_owned());
    if Url::parse(&format!("http://{address}")).is_err() {
        return Err(format!("--distributed-tracing-address: {address:?} is not host:port"));
    }
    let Some(sampling_rate @ 0..=SAMPLING_RATE_MAX) = parse_integer(&rate) else {
        return Err(format!(
            "--distributed-tracing-sampling-rate: {rate:?} is not a whole number from 0 to {SAMPLING_RATE_MAX}"
        ));
    };
    Ok(Some(Tracing { address, service_name, instance_id, sampling_rate }))
}

fn certificate_years(text: &str) -> Result<u32, String> {
    match u32::parse(text) {
        // As in etcd, 0 means the default of one year.
        Ok(years) => Ok(years.clamp(1, 100)),
        Err(problem) => Err(format!("--self-signed-cert-validity: {problem}")),
    }
}

/// Returns a warning for each TLS setting without effect, and clears those that etcd ignores.
fn without_effect(config: &mut Config) -> Vec<String> {
    let mut warnings = config.tls_warnings();
    for (flag, tls) in
        [("--auto-tls", &mut config.client_tls), ("--peer-auto-tls", &mut config.peer_tls)]
    {
        if tls.auto_tls && tls.has_certificate() {
            warnings.push(format!("{flag} has no effect, because there is a certificate"));
            tls.auto_tls = false;
        }
        if tls.auto_tls && tls.client_cert_auth && tls.trusted_ca_file.is_empty() {
            warnings
                .push(format!("with {flag}, client-cert-auth has no effect: anyone can connect"));
            tls.client_cert_auth = false;
        }
    }
    warnings
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
