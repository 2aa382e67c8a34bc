A cluster under load gets new authorities for clients and for peers, as docs/operate/tls.md#rotate-a-ca describes.

  $ for name in {old,new}-{client,peer}-ca; do authority $name; done
  $ for age in old new; do
  >   certificate $age-client-ca $age-client
  >   for n in 1 2 3; do certificate $age-client-ca $age-server$n && certificate $age-peer-ca $age-peer$n; done
  > done
  $ replace() { cat "${@:2}" >$1.new && mv $1.new $1; }
  $ trust() { for side in client peer; do replace $1/$side-ca.crt $(printf "%s-$side-ca.crt " "${@:2}"); done; }
  $ equip() { for name in server peer; do for end in crt key; do replace m$1/$name.$end $2-$name$1.$end; done; done; }
  $ tls_member() {
  >   member $1 --cert-file m$1/server.crt --key-file m$1/server.key --trusted-ca-file m$1/client-ca.crt \
  >     --client-cert-auth --peer-cert-file m$1/peer.crt --peer-key-file m$1/peer.key \
  >     --peer-trusted-ca-file m$1/peer-ca.crt --peer-client-cert-auth
  > }
  $ mkdir m1 m2 m3 app && trust app old

One file names the client's certificate and key, so that a write never reads an old one with a new one.

  $ etcdctl() { local name=$(<app/name); command etcdctl --cert $name.crt --key $name.key "$@"; }
  $ replace app/name <(echo old-client)
  $ export SCHEME=https ETCDCTL_CACERT=app/client-ca.crt
  $ for n in 1 2 3; do trust m$n old && equip $n old && tls_member $n; done
  $ healthy && start_writes

Step 1: all members and clients trust both authorities.

  $ for folder in m1 m2 m3 app; do trust $folder old new && writes_continue; done

Step 2: each gets a new certificate. Open connections would hide a refusal, so m1 restarts once. Its peers have the old
certificates, and have never been restarted.

  $ issuer() {
  >   openssl s_client -connect 127.0.0.$1:$2 </dev/null 2>/dev/null | sed -n 's/^issuer=.*= *//p'
  >   true
  > }
  $ equip 1 new && healthy && writes_continue
  $ stop m1 && tls_member 1 && healthy
  $ for n in 2 3; do equip $n new && healthy && writes_continue; done
  $ for n in 1 2 3; do echo $(issuer $n 2379) $(issuer $n 2380); done | uniq
  new-client-ca new-peer-ca
  $ replace app/name <(echo new-client) && healthy && writes_continue

Step 3: all trust only the new authorities. No handshake has failed, and the old certificates are refused.

  $ for folder in m1 m2 m3 app; do trust $folder new && writes_continue; done
  $ grep -i -e certificate -e alert writes.log
  [1]
  $ accepts() { curl -so /dev/null --cacert new-$1-ca.crt --cert $2.crt --key $2.key $(url $3 $4)/version && echo $2; }
  $ for n in 1 2 3; do
  >   echo $(for age in old new; do accepts client $age-client $n 2379; accepts peer $age-peer1 $n 2380; done)
  > done | uniq
  new-client new-peer1

Step 4: a rolling restart closes the connections that the old authorities have admitted.

  $ for n in 1 2 3; do stop m$n && tls_member $n && healthy && writes_continue; done
  $ no_write_is_lost
