// Scheduler elects one of its copies, which then orders a run of a periodic
// task twice a second.
//
// Bug: once Campaign has returned, it believes that it leads for good. It
// never looks at its session or its election key again.
// Harm: after its lease expires a second copy is elected, and from then on
// both order runs.
// Source: general knowledge; see also https://github.com/mailgun/holster/pull/36

package main

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func scheduler(ctx context.Context, cli *clientv3.Client, fixed bool) {
	for ; ctx.Err() == nil; sleep(ctx, retryDelay) {
		err := withSession(ctx, cli, func(sessionCtx context.Context, s *concurrency.Session) error {
			e := concurrency.NewElection(s, "/scheduler/election")
			if err := e.Campaign(sessionCtx, self); err != nil {
				return err
			}
			log.Print("elected")
			if fixed {
				return orderRuns(sessionCtx, cli, clientv3.Compare(clientv3.CreateRevision(e.Key()), "=", e.Rev()))
			}
			return orderRuns(ctx, cli)
		})
		log.Print("session ended: ", err)
	}
}

// orderRuns orders runs until ctx ends or a condition no longer holds.
func orderRuns(ctx context.Context, cli *clientv3.Client, conditions ...clientv3.Cmp) error {
	for sleep(ctx, 500*time.Millisecond) {
		key := fmt.Sprintf("/scheduler/runs/%d-%s", time.Now().UnixMilli(), self)
		resp, err := cli.Txn(ctx).If(conditions...).Then(clientv3.OpPut(key, "send-reminders")).Commit()
		switch {
		case err != nil:
			log.Print("order run: ", err)
		case !resp.Succeeded:
			return concurrency.ErrElectionNotLeader
		default:
			log.Print("ordered ", key)
		}
	}
	return ctx.Err()
}
