// Registry announces a service instance under a lease, so that callers can
// find it for as long as it runs.
//
// Bug: when the keep-alive channel closes, it logs that and does not register
// again.
// Harm: after an outage longer than the lease, a healthy instance stays out of
// the registry and gets no traffic until somebody restarts it.
// Example: https://github.com/kitex-contrib/registry-etcd/issues/11

package main

import (
	"context"
	"fmt"
	"log"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func registry(ctx context.Context, cli *clientv3.Client, fixed bool) {
	for ctx.Err() == nil {
		leaseCtx, cancel := context.WithCancel(ctx)
		renewals, err := register(leaseCtx, cli)
		if err != nil {
			log.Print("register: ", err)
		} else {
			for range renewals {
			}
			log.Print("keep-alive stopped")
			if !fixed {
				<-ctx.Done()
			}
		}
		cancel()
		sleep(ctx, retryDelay)
	}
}

func register(ctx context.Context, cli *clientv3.Client) (<-chan *clientv3.LeaseKeepAliveResponse, error) {
	lease, err := grant(ctx, cli)
	if err != nil {
		return nil, err
	}
	key := fmt.Sprintf("/registry/api/%x", lease.ID)
	if _, err := cli.Put(ctx, key, self+".example:8080", clientv3.WithLease(lease.ID)); err != nil {
		return nil, err
	}
	log.Print("registered as ", key)
	return cli.KeepAlive(ctx, lease.ID)
}
