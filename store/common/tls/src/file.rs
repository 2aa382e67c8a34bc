//! Reads certificate and key files. Tolerates text encodings and line endings that an editor may have introduced.

use std::io;

use detcd_runtime::Disk;
use rustls::pki_types::pem::{PemObject, SectionKind};

/// Why a file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {problem}")]
pub struct FileError {
    pub path: String,
    pub problem: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct File {
    path: String,
    content: Vec<u8>,
}

impl File {
    pub(super) fn read(disk: &dyn Disk, path: &str) -> Result<Self, FileError> {
        let path = path.to_owned();
        match disk.read_outside(&path) {
            Ok(content) => Ok(Self { path, content }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(FileError {
                path,
                problem: "the file does not exist; check the path".to_owned(),
            }),
            Err(error) => {
                Err(FileError { path, problem: format!("cannot read the file: {error}") })
            }
        }
    }

    pub(super) fn error(&self, problem: impl Into<String>) -> FileError {
        FileError { path: self.path.clone(), problem: problem.into() }
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn content(&self) -> &[u8] {
        &self.content
    }

    /// Whether the file is DER, the binary format of certificates and revocation lists.
    pub(super) fn is_der(&self) -> bool {
        matches!(*self.content, [0x30, 0x80..=0xff, ..])
    }

    /// Returns the content as text, with Unix line endings and without a byte-order mark or indentation.
    pub(super) fn text(&self) -> String {
        let text = match &*self.content {
            // A UTF-16 byte-order mark, as in files written by PowerShell.
            [0xff, 0xfe, rest @ ..] => {
                let units = rest.chunks_exact(2).map(|pair| u16::from_le_bytes([pair[0], pair[1]]));
                String::from_utf16_lossy(&units.collect::<Vec<_>>())
            }
            content => String::from_utf8_lossy(content).into_owned(),
        };
        let lines = text.trim_start_matches('\u{feff}').lines();
        lines.map(str::trim).collect::<Vec<_>>().join("\n")
    }

    /// Parses all PEM blocks of type `T`, and fails if there are none. `what` names the type in error messages.
    pub(super) fn objects<T: PemObject>(&self, what: &str) -> Result<Vec<T>, FileError> {
        let text = self.text();
        let (mut wanted, mut others) = (Vec::new(), 0);
        for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()) {
            let section =
                section.map_err(|error| self.error(format!("a PEM block is damaged: {error}")))?;
            match T::from_pem(section.0, section.1) {
                Some(object) => wanted.push(object),
                None => others += 1,
            }
        }
        if !wanted.is_empty() {
            return Ok(wanted);
        }
        Err(self.error(if self.content.is_empty() {
            "the file is empty".to_owned()
        } else if self.is_der() {
            "the file is DER, not PEM; convert it with `openssl`, such as \
             `openssl x509 -inform der -in FILE -out NEW`"
                .to_owned()
        } else if others > 0 {
            format!(
                "the file contains PEM blocks, but not {what}; check whether two files are swapped"
            )
        } else {
            "the file contains no PEM block (\"-----BEGIN ...\")".to_owned()
        }))
    }
}
