//! Writes the scripts that take the place of `etcd` and `etcdctl` in the command's `PATH`.

use std::env;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::cli::quoted;
use crate::{Result, Variables};

/// Returns the variables that lead to the scripts. `cluster` has the variables of the run's own cluster.
pub(crate) fn write_scripts(folder: &Path, cluster: &Variables) -> Result<Variables> {
    let (bin, word) = (folder.join("bin"), |path: &Path| quoted(&path.to_string_lossy()));
    fs::create_dir(&bin)?;
    let etcd = format!("exec {} etcd {} -- \"$@\"", word(&env::current_exe()?), word(folder));
    write(&bin.join("etcd"), &etcd)?;

    let path = Vec::from_iter(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    if let Some(etcdctl) = path.iter().map(|it| it.join("etcdctl")).find(|it| it.is_file()) {
        // etcdctl refuses a flag whose variable is set too.
        let unset = |variable: &&str| {
            let flag = variable.strip_prefix("ETCDCTL_")?.to_lowercase();
            Some(format!("--{flag} | --{flag}=*) unset {variable} ;;\n"))
        };
        let cases: String = cluster.keys().filter_map(unset).collect();
        let etcdctl = word(&std::path::absolute(etcdctl)?);
        let script =
            format!("for word; do case $word in\n{cases}esac; done\nexec {etcdctl} \"$@\"");
        write(&bin.join("etcdctl"), &script)?;
    }
    let path = env::join_paths([&bin].into_iter().chain(&path))?;
    Ok(Variables::from([
        ("PATH", path.to_string_lossy().into_owned()),
        ("TEST_ASSET_ETCD", bin.join("etcd").display().to_string()),
    ]))
}

fn write(path: &Path, script: &str) -> Result {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o700).open(path)?;
    Ok(write!(file, "#!/bin/sh\n{script}\n")?)
}
