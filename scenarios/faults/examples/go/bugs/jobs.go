// Jobs is a work queue. Workers take the oldest job, compute a checksum and
// store it as the result. A built-in producer submits the jobs.
//
// Bug: a worker claims a job by deleting it, and stores the result in a second
// request.
// Harm: if the reply to the delete is lost, or the worker dies after it, the
// job is gone and never gets a result.
// Source: general knowledge.

package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"path"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func jobs(ctx context.Context, cli *clientv3.Client, fixed bool) {
	go submitJobs(ctx, cli)
	for sleep(ctx, 100*time.Millisecond) {
		if err := workOnce(ctx, cli, fixed); err != nil {
			log.Print("work: ", err)
		}
	}
}

func workOnce(ctx context.Context, cli *clientv3.Client, fixed bool) error {
	oldest, err := cli.Get(ctx, "/jobs/queue/", clientv3.WithFirstCreate()...)
	if err != nil || len(oldest.Kvs) == 0 {
		return err
	}
	job := oldest.Kvs[0]
	key := string(job.Key)
	store := clientv3.OpPut("/jobs/results/"+path.Base(key), fmt.Sprintf("%x", sha256.Sum256(job.Value)))
	ops := []clientv3.Op{clientv3.OpDelete(key)}
	if fixed {
		ops = append(ops, store)
	}
	claim, err := cli.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", job.ModRevision)).
		Then(ops...).
		Commit()
	if err != nil || !claim.Succeeded {
		return err
	}
	if !fixed {
		for _, err := cli.Do(ctx, store); err != nil; _, err = cli.Do(ctx, store) {
			if !sleep(ctx, retryDelay) {
				return err
			}
		}
	}
	log.Print("finished ", key)
	return nil
}

func submitJobs(ctx context.Context, cli *clientv3.Client) {
	for n := 1; sleep(ctx, 300*time.Millisecond); n++ {
		id := fmt.Sprintf("%s-%d", self, n)
		if _, err := cli.Put(ctx, "/jobs/queue/"+id, "document "+id); err != nil {
			log.Print("submit: ", err)
		}
	}
}
