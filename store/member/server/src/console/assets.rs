//! The files of `store/member/console/page`, embedded in the binary.

macro_rules! embed {
    ($($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../../console/page/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = embed![
    "bytes.js",
    "dialog.js",
    "dom.js",
    "format.js",
    "http.js",
    "icon.svg",
    "index.html",
    "kv.js",
    "loading.js",
    "main.js",
    "metrics.js",
    "permissions.js",
    "routes.js",
    "session.js",
    "spans.js",
    "style.css",
    "views/changes.js",
    "views/key-details.js",
    "views/key-editor.js",
    "views/key-search.js",
    "views/keys.js",
    "views/leases.js",
    "views/member-clients.js",
    "views/member-state.js",
    "views/members.js",
    "views/plots.js",
    "views/services.js",
    "views/users.js",
    "views/value-input.js",
    "views/value.js",
    "watch.js",
];

/// Returns the media type and the content of a file.
pub(super) fn find(name: &str) -> Option<(&'static str, &'static str)> {
    let name = if name.is_empty() { "index.html" } else { name };
    let &(_, content) = FILES.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => return None,
    };
    Some((kind, content))
}
