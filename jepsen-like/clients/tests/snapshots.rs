//! Tests that etcd restores snapshot files of detcd, and that detcd restores snapshot files of etcd
//! (contracts K25, C52, G76). The restored store has the same keys with their revisions, compacted revision, leases,
//! users, passwords and roles.

use std::path::Path;
use std::process::Command;

use clients::daemon::{Member, Scratch, eventually};
use clients::daemon_binary;
use clients::etcd::Release;
use clients::etcdctl::Etcdctl;

struct Store<'a> {
    etcdctl: &'a Etcdctl,
    endpoint: String,
}

impl<'a> Store<'a> {
    /// Waits until the server answers reads.
    async fn serving(etcdctl: &'a Etcdctl, endpoint: &str) -> Self {
        // The error "user name is empty" also proves that the server is running.
        let answers = || {
            let output = etcdctl.run("etcdctl get any", endpoint);
            let complained = String::from_utf8_lossy(&output.stderr).into_owned();
            output.status.success() || complained.contains("user name is empty")
        };
        eventually(&format!("{endpoint} serves"), async || answers().then_some(())).await;
        Self { etcdctl, endpoint: endpoint.to_owned() }
    }

    fn run(&self, line: &str) -> String {
        let output = self.etcdctl.run(line, &self.endpoint);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("the output is UTF-8")
    }

    fn complaint(&self, line: &str) -> String {
        let output = self.etcdctl.run(line, &self.endpoint);
        assert!(!output.status.success(), "{line} is refused");
        String::from_utf8(output.stderr).expect("the output is UTF-8")
    }

    /// Writes sample data of every kind, and returns the id of the granted lease.
    fn fill(&self) -> String {
        for n in 0..60 {
            self.run(&format!("etcdctl put k{} v{n}", n % 9));
        }
        self.run("etcdctl del k3");
        self.run("etcdctl put k3 again");
        self.run("etcdctl del k4");
        let txn = r#"printf 'version("k0") > "0"\n\nput t1 x\nput t2 y\n\n\n' | etcdctl txn"#;
        assert!(self.run(txn).starts_with("SUCCESS"));
        self.run("etcdctl compact 30");
        let granted = self.run("etcdctl lease grant 6000");
        let lease = granted.split(' ').nth(1).expect("an id").to_owned();
        self.run(&format!("etcdctl put leased/1 x --lease={lease}"));
        self.run(&format!("etcdctl put leased/2 y --lease={lease}"));
        self.run("head -c 300000 /dev/zero | tr '\\0' z | etcdctl put large");
        self.run("etcdctl role add r");
        self.run("etcdctl role grant-permission r readwrite k0 k5");
        self.run("etcdctl role grant-permission r read t --prefix");
        self.run("etcdctl user add u:secret");
        self.run("etcdctl user grant-role u r");
        self.run("etcdctl user add root:top");
        self.run("etcdctl user grant-role root root");
        self.run("etcdctl auth enable");
        lease
    }

    /// Reads back what `fill` wrote, as `(command, output)` pairs.
    fn tell(&self, lease: &str) -> Vec<(String, String)> {
        let root = "etcdctl --user root:top";
        let lines = [
            // Filter out cluster ids, member ids and terms, which differ because a restore creates a new cluster.
            format!(
                "{root} get '' --prefix -w fields | grep -v -e ClusterID -e MemberID -e RaftTerm -e zzz"
            ),
            format!("{root} get large --print-value-only | cksum"),
            format!("{root} get k1 --rev=40"),
            format!("{root} get k3 --rev=61"),
            format!(
                "{root} lease timetolive {lease} --keys | sed 's/remaining([0-9]*s)//' | tr '[] ' '\\n' | sort"
            ),
            format!("{root} lease list"),
            format!("{root} role list"),
            format!("{root} role get r"),
            format!("{root} user list"),
            format!("{root} user get u"),
            format!("{root} alarm list"),
            "etcdctl --user u:secret get k1".to_owned(),
            "etcdctl --user u:secret get t --prefix".to_owned(),
        ];
        let mut told: Vec<_> = lines.map(|line| (line.clone(), self.run(&line))).into();
        for (line, text) in [
            (format!("{root} get k1 --rev=29"), "required revision has been compacted"),
            ("etcdctl --user u:secret get k7".to_owned(), "permission denied"),
            ("etcdctl --user u:wrong get k1".to_owned(), "invalid user ID or password"),
            ("etcdctl get k1".to_owned(), "user name is empty"),
        ] {
            let complaint = self.complaint(&line);
            assert!(complaint.contains(text), "{line}: {complaint}");
            told.push((line, text.to_owned()));
        }
        // Disable authentication for the hash, because etcdctl 3.4 sends no credentials with `endpoint hashkv`.
        self.run(&format!("{root} auth disable"));
        let line = "etcdctl endpoint hashkv | cut -d, -f2";
        let hash = self.run(line);
        assert!(hash.trim().parse::<u32>().is_ok(), "{line}: {hash}");
        told.push((line.to_owned(), hash));
        self.run("etcdctl auth enable");
        told
    }

    fn save(&self, file: &Path) {
        self.run(&format!("etcdctl --user root:top snapshot save {}", file.display()));
    }

    /// Checks that the server accepts new writes.
    fn goes_on(&self) {
        assert_eq!(self.run("etcdctl --user root:top put after restore"), "OK\n");
        assert_eq!(self.run("etcdctl --user u:secret put k1 more"), "OK\n");
    }
}

fn tool(binary: &Path, arguments: &[&str]) -> String {
    let output = Command::new(binary).args(arguments).output().expect("the tool can be started");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("the output is UTF-8")
}

fn text(path: &Path) -> &str {
    path.to_str().expect("temporary paths are text")
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_serves_what_a_snapshot_of_detcd_holds() {
    let release = Release::find();
    let scratch = Scratch::new();
    let member = Member::new(&daemon_binary(), scratch.path(), "saved");
    member.start();
    let ours = Store::serving(&release.etcdctl, &member.address()).await;
    let lease = ours.fill();
    let (file, restored) = (scratch.path().join("file.db"), scratch.path().join("restored"));
    ours.save(&file);
    let offline = &release.offline_tool;
    let status = tool(offline, &["snapshot", "status", text(&file), "-w", "fields"]);
    let revision = ours.run("etcdctl --user root:top get any -w fields | grep Revision");
    assert!(status.contains(&revision), "{status}, and not {revision}");
    tool(offline, &["snapshot", "restore", text(&file), "--data-dir", text(&restored)]);

    let server = release.start(&restored);
    let theirs = Store::serving(&release.etcdctl, &server.endpoint).await;
    for (theirs, ours) in theirs.tell(&lease).into_iter().zip(ours.tell(&lease)) {
        assert_eq!(theirs, ours);
    }
    theirs.goes_on();
}

#[tokio::test(flavor = "multi_thread")]
async fn detcd_serves_what_a_snapshot_of_etcd_holds() {
    let (release, daemon) = (Release::find(), daemon_binary());
    let scratch = Scratch::new();
    let server = release.start(&scratch.path().join("saved"));
    let theirs = Store::serving(&release.etcdctl, &server.endpoint).await;
    let lease = theirs.fill();
    let file = scratch.path().join("file.db");
    theirs.save(&file);

    let member = Member::new(&daemon, scratch.path(), "default");
    let detcdutl = daemon.with_file_name("detcdutl");
    let (data_dir, peer) = (text(&member.data_dir), member.peer_url());
    let cluster = format!("default={peer}");
    let flags = ["--data-dir", data_dir, "--initial-cluster", &cluster];
    let own = ["--initial-advertise-peer-urls", &peer];
    let restore = ["snapshot", "restore", text(&file)];
    tool(&detcdutl, &[&restore[..], &flags, &own].concat());
    member.start();
    let ours = Store::serving(&release.etcdctl, &member.address()).await;
    for (ours, theirs) in ours.tell(&lease).into_iter().zip(theirs.tell(&lease)) {
        assert_eq!(ours, theirs);
    }
    ours.goes_on();
}
