// Tenants turns sign-up requests into accounts. It works off the backlog, then
// watches for new requests. A built-in front end files the requests.
//
// Bug: when the watch ends, for example because its member lost the leader, it
// opens a new one that starts from "now".
// Harm: requests filed between the two watches get no account until the
// service is restarted.
// Example: https://github.com/sensu/sensu-go/issues/3101

package main

import (
	"context"
	"fmt"
	"log"
	"path"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const signups = "/tenants/signups/"

func tenants(ctx context.Context, cli *clientv3.Client, fixed bool) {
	go fileSignups(ctx, cli)
	for started := false; ctx.Err() == nil; sleep(ctx, retryDelay) {
		opts := []clientv3.OpOption{clientv3.WithPrefix()}
		if !started || fixed {
			backlog, err := cli.Get(ctx, signups, clientv3.WithPrefix())
			if err != nil {
				log.Print("list: ", err)
				continue
			}
			for _, kv := range backlog.Kvs {
				openAccount(ctx, cli, kv)
			}
			opts = append(opts, clientv3.WithRev(backlog.Header.Revision+1))
			started = true
		}
		watchCtx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		for resp := range cli.Watch(watchCtx, signups, opts...) {
			if err := resp.Err(); err != nil {
				log.Print("watch: ", err)
				break
			}
			for _, ev := range resp.Events {
				if ev.Type == clientv3.EventTypePut {
					openAccount(ctx, cli, ev.Kv)
				}
			}
		}
		cancel()
	}
}

// openAccount replaces a request by an account. It is safe to repeat.
func openAccount(ctx context.Context, cli *clientv3.Client, req *mvccpb.KeyValue) {
	key := string(req.Key)
	account := "/tenants/accounts/" + path.Base(key)
	for ; ctx.Err() == nil; sleep(ctx, retryDelay) {
		_, err := cli.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", req.ModRevision)).
			Then(clientv3.OpPut(account, string(req.Value)), clientv3.OpDelete(key)).
			Commit()
		if err == nil {
			log.Print("ready: ", account)
			return
		}
		log.Print("open account: ", err)
	}
}

func fileSignups(ctx context.Context, cli *clientv3.Client) {
	for n := 1; sleep(ctx, 250*time.Millisecond); n++ {
		if _, err := cli.Put(ctx, fmt.Sprintf("%s%s-%d", signups, self, n), "plan=basic"); err != nil {
			log.Print("sign up: ", err)
		}
	}
}
