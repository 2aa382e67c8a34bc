// Meter adds batches of usage to a customer's total in a software transaction
// (STM), and retries each batch until it is recorded.
//
// Bug: it takes an error to mean that nothing was written, although the
// transaction may have committed and only the reply was lost.
// Harm: a batch is added twice and the customer is overcharged.
// Example: the same mistake in a client library,
// https://github.com/etcd-io/jetcd/issues/1444

package main

import (
	"cmp"
	"context"
	"log"
	"math/rand/v2"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func meter(ctx context.Context, cli *clientv3.Client, fixed bool) {
	const totalKey = "/meter/total"
	lastBatchKey := "/meter/last-batch/" + self
	for batch := 1; sleep(ctx, 200*time.Millisecond); batch++ {
		units := 1 + rand.IntN(9)
		add := func(stm concurrency.STM) error {
			if fixed {
				if stm.Get(lastBatchKey) == strconv.Itoa(batch) {
					return nil
				}
				stm.Put(lastBatchKey, strconv.Itoa(batch))
			}
			total, err := strconv.Atoi(cmp.Or(stm.Get(totalKey), "0"))
			if err != nil {
				return err
			}
			stm.Put(totalKey, strconv.Itoa(total+units))
			return nil
		}
		for ; ctx.Err() == nil; sleep(ctx, retryDelay) {
			_, err := concurrency.NewSTM(cli, add, concurrency.WithAbortContext(ctx))
			if err == nil {
				log.Printf("batch %d: recorded %d units", batch, units)
				break
			}
			log.Printf("batch %d: %v", batch, err)
		}
	}
}
