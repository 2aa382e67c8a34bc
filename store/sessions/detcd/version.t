Every program names detcd's release and commit, and so do the log, the metrics and `doctor`.

  $ release=$(etcd --version | tail -1 | cut -d' ' -f2-) && echo "$release"
  \d+\.\d+\.\d+ \(commit [0-9a-f]{9,}\) (re)
  $ version=${release%% *} && commit=$(etcd --version | sed -n 's/Git SHA: //p')
  $ named() { sed "s/$version/VERSION/g; s/$commit/COMMIT/g"; }
  $ (etcdctl --version && etcdutl --version) | named
  detcdctl VERSION (commit COMMIT)
  detcdutl VERSION (commit COMMIT)

Scripts that search for etcd's version find one line.

  $ etcd --version | grep -c 'etcd Version'
  1

  $ cluster
  $ grep -o '"detcd-version":"[^"]*","git-sha":"[^"]*"' m1.log | named
  "detcd-version":"VERSION","git-sha":"COMMIT"
  $ curl -s "$(url 1)/metrics" | grep ^detcd_build_info | named
  detcd_build_info{commit="COMMIT",version="VERSION"} 1
  $ etcdctl doctor | grep -o 'all report.*' | named
  all report 3.7.1 (detcd VERSION, commit COMMIT)
