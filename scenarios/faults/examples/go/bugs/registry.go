package main

import (
	"context"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// runRegistry announces three API servers for service discovery.
//
// Bug: a server registers only at start-up, and not again when its lease is
// lost. The twin registers anew under a fresh lease.
func runRegistry(ctx context.Context, cli *clientv3.Client, fixed bool) {
	instances(3, func(name string) {
		register := func() error {
			return withSession(ctx, cli, 3, func(live context.Context, s *concurrency.Session) error {
				err := put(live, cli, "/registry/api/"+name, name+":8080", clientv3.WithLease(s.Lease()))
				if err != nil {
					return err
				}
				log.Printf("%s: registered", name)
				<-live.Done()
				return nil
			})
		}
		if fixed {
			every(ctx, retryDelay, name, register)
			return
		}
		retry(ctx, name, register)
		<-ctx.Done()
	})
}
