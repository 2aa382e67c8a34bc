//! Output on stderr.

/// Like `eprintln!`, but does not panic if stderr is full or a closed pipe.
macro_rules! notice {
    ($($text:tt)*) => {
        $crate::notice::write(&(format!($($text)*) + "\n"))
    };
}

pub(crate) fn write(text: &str) {
    let _ = std::io::Write::write_all(&mut std::io::stderr(), text.as_bytes());
}
