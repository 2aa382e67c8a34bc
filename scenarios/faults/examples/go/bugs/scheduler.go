package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const schedulerPlan = "/scheduler/plan"

// runScheduler elects one of three schedulers to publish the placement plan.
//
// Bug: the winner takes itself for the leader for good, even after its session
// has expired. The twin steps down, and fences each write with its election key.
func runScheduler(ctx context.Context, cli *clientv3.Client, fixed bool) {
	instances(3, func(name string) {
		every(ctx, retryDelay, name, func() error {
			return withSession(ctx, cli, 3, func(live context.Context, s *concurrency.Session) error {
				election := concurrency.NewElection(s, "/scheduler/leader")
				if err := election.Campaign(clientv3.WithRequireLeader(live), name); err != nil {
					return err
				}
				log.Printf("%s: elected", name)
				if fixed {
					return leadFenced(live, cli, election, name)
				}
				lead(ctx, cli, name)
				return nil
			})
		})
	})
}

func plan(name string, round int) string {
	return fmt.Sprintf("round %d by %s", round, name)
}

func lead(ctx context.Context, cli *clientv3.Client, name string) {
	round := 0
	every(ctx, 300*time.Millisecond, name, func() error {
		round++
		return put(ctx, cli, schedulerPlan, plan(name, round))
	})
}

func leadFenced(ctx context.Context, cli *clientv3.Client, election *concurrency.Election, name string) error {
	for round := 1; sleep(ctx, 300*time.Millisecond); round++ {
		resp, err := txn(ctx, cli, createdAt(election.Key(), election.Rev()),
			clientv3.OpPut(schedulerPlan, plan(name, round)))
		if err != nil {
			// Ending the term keeps a late write from replacing a newer plan.
			return err
		}
		if !resp.Succeeded {
			return errors.New("no longer the leader")
		}
	}
	return ctx.Err()
}
