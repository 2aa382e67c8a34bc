//! Writes the scripts that take the place of `etcd` and `etcdctl` in the command's `PATH`.

use std::env;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::cli::quoted;
use crate::{Result, Variables};

/// Returns the variables that lead to the scripts. `cluster` has the variables of the run's own cluster.
pub(crate) fn write_scripts(
    folder: &Path,
    cluster: &Variables,
    stands_in: bool,
) -> Result<Variables> {
    let (bin, word) = (folder.join("bin"), |path: &Path| quoted(&path.to_string_lossy()));
    fs::create_dir(&bin)?;
    let path = Vec::from_iter(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let real = |name| {
        let program = path.iter().map(|it| it.join(name)).find(|it| it.is_file())?;
        Some(word(&std::path::absolute(program).ok()?))
    };
    let mut variables = Variables::new();
    if stands_in {
        let proxy = |etcd| format!("case $1 in grpc-proxy | gateway) exec {etcd} \"$@\" ;; esac\n");
        let (proxies, tool) =
            (real("etcd").map(proxy).unwrap_or_default(), word(&env::current_exe()?));
        write(&bin.join("etcd"), &format!("{proxies}exec {tool} etcd {} -- \"$@\"", word(folder)))?;
        variables.insert("TEST_ASSET_ETCD", bin.join("etcd").display().to_string());
    }
    if let Some(etcdctl) = real("etcdctl") {
        // etcdctl refuses a flag whose variable is set too.
        let unset = |variable: &&str| {
            let flag = variable.strip_prefix("ETCDCTL_")?.to_lowercase();
            Some(format!("--{flag} | --{flag}=*) unset {variable} ;;\n"))
        };
        let cases: String = cluster.keys().filter_map(unset).collect();
        let script =
            format!("for word; do case $word in\n{cases}esac; done\nexec {etcdctl} \"$@\"");
        write(&bin.join("etcdctl"), &script)?;
    }
    let path = env::join_paths([&bin].into_iter().chain(&path))?;
    variables.insert("PATH", path.to_string_lossy().into_owned());
    Ok(variables)
}

fn write(path: &Path, script: &str) -> Result {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o700).open(path)?;
    Ok(write!(file, "#!/bin/sh\n{script}\n")?)
}
