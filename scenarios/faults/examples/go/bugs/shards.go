package main

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// runShards has two workers go round three shards, claiming and sweeping each.
//
// Bug: a claim that returned an error counts as not made. If it was applied, the
// worker's own session keeps it alive and everyone skips the shard from then on.
// The twin recognises its own lease on a claim and carries on with it.
func runShards(ctx context.Context, cli *clientv3.Client, fixed bool) {
	instances(2, func(name string) {
		every(ctx, retryDelay, name, func() error {
			return withSession(ctx, cli, 5, func(live context.Context, s *concurrency.Session) error {
				shard := 0
				every(live, 250*time.Millisecond, name, func() error {
					shard = (shard + 1) % 3
					return sweepShard(live, cli, name, s.Lease(), shard, fixed)
				})
				return nil
			})
		})
	})
}

func sweepShard(ctx context.Context, cli *clientv3.Client, name string, lease clientv3.LeaseID, shard int, fixed bool) error {
	claim := fmt.Sprintf("/shards/claims/%d", shard)
	resp, err := txn(ctx, cli, createdAt(claim, 0), clientv3.OpPut(claim, name, clientv3.WithLease(lease)))
	if err != nil {
		return err
	}
	rev := resp.Header.Revision
	if !resp.Succeeded {
		if !fixed {
			return nil
		}
		cur, err := get(ctx, cli, claim)
		if err != nil || len(cur.Kvs) == 0 || clientv3.LeaseID(cur.Kvs[0].Lease) != lease {
			return err
		}
		rev = cur.Kvs[0].CreateRevision
	}

	sleep(ctx, 150*time.Millisecond) // sweeping
	return retry(ctx, name+": release", func() error {
		resp, err := txn(ctx, cli, createdAt(claim, rev),
			clientv3.OpPut(fmt.Sprintf("/shards/swept/%d", shard), name+" "+time.Now().Format(time.RFC3339Nano)),
			clientv3.OpDelete(claim))
		if err == nil && resp.Succeeded {
			log.Printf("%s: swept shard %d", name, shard)
		}
		return err
	})
}
