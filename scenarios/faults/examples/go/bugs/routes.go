// Routes keeps a proxy's routing table in memory: it lists the routes, then
// follows them with a watch. A built-in deployer keeps changing them.
//
// Bug: when the revision it needs has been compacted, it resumes at the oldest
// revision that is left instead of listing again.
// Harm: the changes in between are skipped, so the table lacks new routes and
// keeps ones that were removed.
// Example: the first version of https://github.com/cilium/cilium/pull/3011

package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func routes(ctx context.Context, cli *clientv3.Client, fixed bool) {
	go deployRoutes(ctx, cli)
	table := map[string]string{}
	var next int64 // The next revision to apply; 0 if the table must be loaded.
	for ; ctx.Err() == nil; sleep(ctx, retryDelay) {
		if next == 0 {
			list, err := cli.Get(ctx, "/routes/", clientv3.WithPrefix())
			if err != nil {
				log.Print("list: ", err)
				continue
			}
			clear(table)
			for _, kv := range list.Kvs {
				table[string(kv.Key)] = string(kv.Value)
			}
			next = list.Header.Revision + 1
			log.Print("routing table: ", table)
		}
		watchCtx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
		for resp := range cli.Watch(watchCtx, "/routes/", clientv3.WithPrefix(), clientv3.WithRev(next)) {
			if resp.CompactRevision != 0 {
				if fixed {
					next = 0
				} else {
					next = resp.CompactRevision
				}
			}
			if err := resp.Err(); err != nil {
				log.Print("watch: ", err)
				break
			}
			for _, ev := range resp.Events {
				if ev.Type == clientv3.EventTypeDelete {
					delete(table, string(ev.Kv.Key))
				} else {
					table[string(ev.Kv.Key)] = string(ev.Kv.Value)
				}
				next = ev.Kv.ModRevision + 1
			}
			log.Print("routing table: ", table)
		}
		cancel()
	}
}

func deployRoutes(ctx context.Context, cli *clientv3.Client) {
	for n := 1; sleep(ctx, 250*time.Millisecond); n++ {
		key := fmt.Sprintf("/routes/app%02d", rand.IntN(20))
		op := clientv3.OpPut(key, fmt.Sprintf("%s-%d", self, n))
		if rand.IntN(3) == 0 {
			op = clientv3.OpDelete(key)
		}
		if _, err := cli.Do(ctx, op); err != nil {
			log.Print("deploy: ", err)
		}
	}
}
