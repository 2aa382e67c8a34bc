package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	callTimeout = 2 * time.Second
	retryDelay  = 300 * time.Millisecond
)

// processID tells this run of the program from every other.
var processID = rand.Text()[:8]

// instances runs n copies of f, each under a unique name, and waits for them.
func instances(n int, f func(name string)) {
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { f(fmt.Sprintf("%s-%d", processID, i)) })
	}
	wg.Wait()
}

// sleep waits for d and reports whether ctx is still live.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// retry calls f until it succeeds. It fails only when ctx ends.
func retry(ctx context.Context, what string, f func() error) error {
	for {
		err := f()
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			log.Printf("%s: %v", what, err)
		}
		if !sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

// every calls f, with a pause of d before each call, until ctx ends.
func every(ctx context.Context, d time.Duration, what string, f func() error) {
	for sleep(ctx, d) {
		if err := f(); err != nil && ctx.Err() == nil {
			log.Printf("%s: %v", what, err)
		}
	}
}

func get(ctx context.Context, cli *clientv3.Client, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return cli.Get(ctx, key, opts...)
}

func put(ctx context.Context, cli *clientv3.Client, key, value string, opts ...clientv3.OpOption) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := cli.Put(ctx, key, value, opts...)
	return err
}

func del(ctx context.Context, cli *clientv3.Client, key string) (*clientv3.DeleteResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return cli.Delete(ctx, key)
}

// txn applies ops atomically if cond holds.
func txn(ctx context.Context, cli *clientv3.Client, cond clientv3.Cmp, ops ...clientv3.Op) (*clientv3.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return cli.Txn(ctx).If(cond).Then(ops...).Commit()
}

func createdAt(key string, rev int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.CreateRevision(key), "=", rev)
}

func modifiedAt(key string, rev int64) clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(key), "=", rev)
}

// number returns a key's decimal value and mod revision, or zeros if it is absent.
func number(kvs []*mvccpb.KeyValue) (n, rev int64, err error) {
	if len(kvs) == 0 {
		return 0, 0, nil
	}
	n, err = strconv.ParseInt(string(kvs[0].Value), 10, 64)
	return n, kvs[0].ModRevision, err
}

// withSession calls f with a fresh session and a context that ends with it.
// Afterwards it revokes the lease, so that no late request can still use it.
func withSession(ctx context.Context, cli *clientv3.Client, ttl int, f func(context.Context, *concurrency.Session) error) error {
	grantCtx, cancelGrant := context.WithTimeout(ctx, callTimeout)
	lease, err := cli.Grant(grantCtx, int64(ttl))
	cancelGrant()
	if err != nil {
		return err
	}
	defer retry(ctx, "revoke", func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
		defer cancel()
		if _, err := cli.Revoke(ctx, lease.ID); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
		return nil
	})

	session, err := concurrency.NewSession(cli, concurrency.WithLease(lease.ID), concurrency.WithTTL(ttl))
	if err != nil {
		return err
	}
	defer session.Orphan()

	live, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-session.Done()
		cancel()
	}()
	return f(live, session)
}
