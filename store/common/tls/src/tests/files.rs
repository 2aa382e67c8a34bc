use std::process::{Command, Stdio};

use tracing_subscriber::fmt::MakeWriter as _;

use super::pki::{Authority, Issued};
use super::*;

/// The error for a server whose certificate and key have this content; `None` if they can be used.
async fn problem(certificate: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Option<String> {
    let files = Arc::<Files>::default();
    files.write("a.crt", certificate);
    files.write("a.key", key);
    let options = TlsOptions { trusted_ca_file: String::new(), ..options("a") };
    let checked = credentials(&files, &Config::default(), &options).check::<TokioRuntime>().await;
    checked.err().map(|error| error.to_string())
}

fn der(pem: &str) -> Vec<u8> {
    let base64: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
    base64::Engine::decode(&base64::prelude::BASE64_STANDARD, &base64).unwrap()
}

#[tokio::test]
async fn errors_name_the_file_and_the_problem() {
    let ca = Authority::new("ca");
    let (Issued { certificate, key }, other) = (ca.issue("a", &[]), ca.issue("b", &[]));
    let (certificate, key) = (certificate.as_str(), key.as_str());
    let encrypted =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n";
    let traditional = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAAA\n-----END RSA PRIVATE KEY-----\n";
    for (certificate, key, expected) in [
        (
            certificate,
            other.key.as_str(),
            "a.key: the key does not match the certificate in a.crt; use the key that it was issued for",
        ),
        (certificate, "", "a.key: the file is empty"),
        (certificate, "text", "a.key: the file contains no PEM block"),
        (
            certificate,
            certificate,
            "a.key: the file contains PEM blocks, but not a private key; check whether two files are swapped",
        ),
        (certificate, encrypted, "a.key: the key is encrypted"),
        (certificate, traditional, "a.key: the key is encrypted"),
        (
            key,
            key,
            "a.crt: the file contains PEM blocks, but not a certificate; check whether two files are swapped",
        ),
        (&certificate[..certificate.len() / 2], key, "a.crt: a PEM block is damaged"),
    ] {
        let problem = problem(certificate, key).await.expect(expected);
        assert!(problem.starts_with(expected), "{problem}");
    }
    let problem = problem(der(certificate), key).await.expect("DER is refused");
    assert!(problem.starts_with("a.crt: the file is DER, not PEM"), "{problem}");

    let files = Arc::<Files>::default();
    let missing = credentials(&files, &Config::default(), &options("a"));
    let problem = missing.check::<TokioRuntime>().await.err().unwrap().to_string();
    assert_eq!(problem, "ca.crt: the file does not exist; check the path");
}

#[tokio::test]
async fn pem_files_with_unusual_encodings_and_layouts_are_accepted() {
    let ca = Authority::new("ca");
    let Issued { certificate, key } = ca.issue("a", &[]);
    let windows = |text: &str| format!("\u{feff}Bag Attributes\r\n{}", text.replace('\n', "\r\n"));
    assert_eq!(problem(windows(&certificate), windows(&key)).await, None);
    let utf_16 = |text: &str| -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    assert_eq!(problem(utf_16(&certificate), utf_16(&key)).await, None);
    let indented = |text: &str| text.replace('\n', "\n    ");
    assert_eq!(problem(indented(&certificate), indented(&key)).await, None);
    let (reversed, both) = (ca.pem() + &certificate, certificate.clone() + &key);
    assert_eq!(problem(reversed, key).await, None, "the CA comes first");
    assert_eq!(problem(both.clone(), both).await, None, "the key is in the same file");
}

/// Runs openssl, which reads `input` and writes its result to stdout.
fn openssl(arguments: &str, input: &str) -> String {
    let mut command = Command::new("openssl");
    command.args(arguments.split(' ')).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::null()).spawn().expect("openssl is installed");
    io::Write::write_all(&mut child.stdin.take().unwrap(), input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "openssl {arguments}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn keys_of_all_formats_work() {
    for generation in [
        "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048",
        "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384",
        "genpkey -algorithm ED25519",
    ] {
        let key = openssl(generation, "");
        // `-key /dev/stdin` passes the key to openssl without a temporary file.
        let certificate = openssl("req -x509 -new -key /dev/stdin -subj /CN=a -days 30", &key);
        assert_eq!(problem(certificate.clone(), key.clone()).await, None, "{generation}");
        if !generation.contains("ED25519") {
            let traditional = openssl("pkey -traditional", &key);
            assert!(!traditional.contains("BEGIN PRIVATE KEY"), "PKCS#1 or SEC1");
            assert_eq!(problem(certificate, traditional).await, None, "{generation}");
        }
    }
}

#[tokio::test]
async fn only_a_short_rsa_key_causes_a_warning() {
    // Files are loaded on another thread, which only the global subscriber hears.
    static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    tracing_subscriber::fmt().with_writer(|| LOG.make_writer()).init();
    for (bits, warnings) in [(2048, 0), (1024, 1)] {
        let key = openssl(&format!("genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:{bits}"), "");
        let certificate = openssl("req -x509 -new -key /dev/stdin -subj /CN=a -days 30", &key);
        assert_eq!(problem(certificate, key).await, None);
        let text = String::from_utf8(LOG.lock().unwrap().clone()).unwrap();
        let about_key = text.lines().filter(|line| line.contains("a.key: the RSA key has only"));
        let found =
            about_key.filter(|line| line.contains("WARN") && line.contains("RUSTSEC-2023-0071"));
        assert_eq!(found.count(), warnings, "{text}");
    }
}
