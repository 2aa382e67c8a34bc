package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	queueLast    = "/queue/last"
	queueJobs    = "/queue/jobs/"
	queueResults = "/queue/results/"
)

// runQueue has one producer submit jobs and two workers turn them into results.
//
// Bug: a worker claims a job by deleting it, so the job is gone for good if the
// reply is lost. The twin removes it in the transaction that stores the result.
func runQueue(ctx context.Context, cli *clientv3.Client, fixed bool) {
	var wg sync.WaitGroup
	wg.Go(func() { every(ctx, 300*time.Millisecond, "submit", func() error { return submitJob(ctx, cli) }) })
	instances(2, func(name string) {
		every(ctx, 200*time.Millisecond, name, func() error { return workJob(ctx, cli, fixed) })
	})
	wg.Wait()
}

func submitJob(ctx context.Context, cli *clientv3.Client) error {
	cur, err := get(ctx, cli, queueLast)
	if err != nil {
		return err
	}
	last, rev, err := number(cur.Kvs)
	if err != nil {
		return err
	}
	id := last + 1
	_, err = txn(ctx, cli, modifiedAt(queueLast, rev),
		clientv3.OpPut(queueLast, strconv.FormatInt(id, 10)),
		clientv3.OpPut(fmt.Sprintf("%s%08d", queueJobs, id), fmt.Sprintf("document %d", id)))
	return err
}

func workJob(ctx context.Context, cli *clientv3.Client, fixed bool) error {
	head, err := get(ctx, cli, queueJobs, clientv3.WithPrefix(), clientv3.WithLimit(1))
	if err != nil || len(head.Kvs) == 0 {
		return err
	}
	job := head.Kvs[0]
	key := string(job.Key)
	id := strings.TrimPrefix(key, queueJobs)
	result := fmt.Sprintf("%x", sha256.Sum256(job.Value))

	if fixed {
		resp, err := txn(ctx, cli, modifiedAt(key, job.ModRevision),
			clientv3.OpDelete(key), clientv3.OpPut(queueResults+id, result))
		if err != nil || !resp.Succeeded {
			return err
		}
	} else {
		resp, err := del(ctx, cli, key)
		if err != nil || resp.Deleted == 0 {
			return err
		}
		if err := retry(ctx, "store result", func() error { return put(ctx, cli, queueResults+id, result) }); err != nil {
			return err
		}
	}
	log.Printf("job %s done", id)
	return nil
}
