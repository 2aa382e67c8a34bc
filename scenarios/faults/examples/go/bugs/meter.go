package main

import (
	"context"
	"log"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const meterTotal = "/meter/total"

// runMeter counts billable requests from three front ends in one shared total.
//
// Bug: an increment that returned an error is simply done again, although it
// may have been applied. The twin records each request's number with the total.
func runMeter(ctx context.Context, cli *clientv3.Client, fixed bool) {
	instances(3, func(name string) {
		for request := int64(1); sleep(ctx, 300*time.Millisecond); request++ {
			err := retry(ctx, name, func() error {
				if fixed {
					return incrementOnce(ctx, cli, "/meter/applied/"+name, request)
				}
				return increment(ctx, cli)
			})
			if err == nil {
				log.Printf("%s: billed request %d", name, request)
			}
		}
	})
}

func increment(ctx context.Context, cli *clientv3.Client) error {
	for {
		cur, err := get(ctx, cli, meterTotal)
		if err != nil {
			return err
		}
		total, rev, err := number(cur.Kvs)
		if err != nil {
			return err
		}
		resp, err := txn(ctx, cli, modifiedAt(meterTotal, rev),
			clientv3.OpPut(meterTotal, strconv.FormatInt(total+1, 10)))
		if err != nil || resp.Succeeded {
			return err
		}
	}
}

func incrementOnce(ctx context.Context, cli *clientv3.Client, marker string, request int64) error {
	for {
		// The total is read first: an earlier attempt that lands after this
		// read changes its revision, and one before it shows in the marker.
		cur, err := get(ctx, cli, meterTotal)
		if err != nil {
			return err
		}
		total, rev, err := number(cur.Kvs)
		if err != nil {
			return err
		}
		mark, err := get(ctx, cli, marker)
		if err != nil {
			return err
		}
		applied, _, err := number(mark.Kvs)
		if err != nil || applied >= request {
			return err
		}
		resp, err := txn(ctx, cli, modifiedAt(meterTotal, rev),
			clientv3.OpPut(meterTotal, strconv.FormatInt(total+1, 10)),
			clientv3.OpPut(marker, strconv.FormatInt(request, 10)))
		if err != nil || resp.Succeeded {
			return err
		}
	}
}
