//! Starts `detcd-faults serve`, and calls it over HTTP.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use detcd_client::{Channel, Client};
use launcher::Process;
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) struct Served {
    _child: Process,
    pub(crate) variables: BTreeMap<String, String>,
    _folder: TempDir,
}

impl Served {
    pub(crate) fn start(flags: &[&str]) -> Self {
        let (mut command, folder) = (Command::new(crate::PROGRAM), TempDir::new().unwrap());
        command.arg("serve").args(flags).env("TMPDIR", folder.path()).stdout(Stdio::piped());
        let mut child = Process::spawn(&mut command).unwrap();
        let variable = |line: String| {
            let (name, value) = line.strip_prefix("export ")?.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        };
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let variables = lines.map_while(|line| variable(line.ok()?)).collect();
        Self { _child: child, variables, _folder: folder }
    }

    pub(crate) fn endpoint(&self, member: usize) -> &str {
        self.variables["ETCD_ENDPOINTS"].split(',').nth(member - 1).unwrap()
    }

    pub(crate) fn client(&self, member: usize) -> Client {
        Channel::tcp([self.endpoint(member)]).unwrap().client()
    }

    /// Calls the JSON gateway of the first member.
    pub(crate) fn post(&self, route: &str, body: &Value) -> (u16, Value) {
        http(self.endpoint(1), &format!("POST /v3/{route}"), "Host: localhost", &body.to_string())
    }

    pub(crate) fn control(&self, route: &str, body: &str) -> (u16, Value) {
        http(&self.variables["DETCD_FAULTS_URL"], route, "Host: localhost", body)
    }

    #[track_caller]
    pub(crate) fn inject(&self, step: &str) {
        let (status, answer) =
            self.control("POST /v1/faults", &json!({ "step": step }).to_string());
        assert_eq!(status, 200, "{step}: {answer}");
    }

    pub(crate) fn holds(&self, condition: &str) -> bool {
        let body = json!({ "condition": condition, "timeout": "0s" }).to_string();
        self.control("POST /v1/wait", &body).0 == 200
    }
}

pub(crate) fn http(url: &str, route: &str, headers: &str, body: &str) -> (u16, Value) {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    write!(stream, "{route} HTTP/1.0\r\n{headers}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), serde_json::from_str(body).unwrap())
}
