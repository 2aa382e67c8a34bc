// Invoices issues consecutively numbered invoices. Each copy takes a mutex,
// reads the last number, renders the next invoice and stores it.
//
// Bug: it trusts that it still holds the mutex when it writes, although its
// lease may have run out during a pause or while the write was on its way.
// Harm: two invoices get one number, one overwrites the other, and the counter
// can go backwards.
// Example: https://github.com/etcd-io/etcd/issues/11457

package main

import (
	"context"
	"fmt"
	"log"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func invoices(ctx context.Context, cli *clientv3.Client, fixed bool) {
	for ; ctx.Err() == nil; sleep(ctx, retryDelay) {
		// Any error ends the session, which also releases the mutex.
		err := withSession(ctx, cli, func(sessionCtx context.Context, s *concurrency.Session) error {
			mu := concurrency.NewMutex(s, "/invoices/lock")
			for sleep(sessionCtx, 100*time.Millisecond) {
				if err := mu.Lock(sessionCtx); err != nil {
					return err
				}
				if err := issueInvoice(ctx, cli, mu, fixed); err != nil {
					return err
				}
				if err := mu.Unlock(ctx); err != nil {
					return err
				}
			}
			return sessionCtx.Err()
		})
		log.Print("session ended: ", err)
	}
}

func issueInvoice(ctx context.Context, cli *clientv3.Client, mu *concurrency.Mutex, fixed bool) error {
	resp, err := cli.Get(ctx, "/invoices/last")
	if err != nil {
		return err
	}
	last := 0
	if len(resp.Kvs) > 0 {
		if last, err = strconv.Atoi(string(resp.Kvs[0].Value)); err != nil {
			return err
		}
	}
	time.Sleep(200 * time.Millisecond) // Stands in for rendering the document.
	txn := cli.Txn(ctx)
	if fixed {
		txn = txn.If(mu.IsOwner())
	}
	stored, err := txn.Then(
		clientv3.OpPut("/invoices/last", strconv.Itoa(last+1)),
		clientv3.OpPut(fmt.Sprintf("/invoices/issued/%08d", last+1), "issued by "+self),
	).Commit()
	if err != nil {
		return err
	}
	if !stored.Succeeded {
		return concurrency.ErrSessionExpired
	}
	log.Print("issued invoice ", last+1)
	return nil
}
