package main

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
)

const (
	requestTimeout = 2 * time.Second
	retryDelay     = 500 * time.Millisecond
	leaseSeconds   = 5
)

// sleep waits for d and reports whether ctx is still live.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func grant(ctx context.Context, cli *clientv3.Client) (*clientv3.LeaseGrantResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return cli.Grant(ctx, leaseSeconds)
}

// withSession runs f with a new session and closes the session afterwards.
// The context given to f ends with the session, or with ctx.
func withSession(ctx context.Context, cli *clientv3.Client, f func(context.Context, *concurrency.Session) error) error {
	lease, err := grant(ctx, cli)
	if err != nil {
		return err
	}
	s, err := concurrency.NewSession(cli, concurrency.WithLease(lease.ID), concurrency.WithTTL(leaseSeconds))
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	go func() {
		<-s.Done()
		cancel()
	}()
	return f(ctx, s)
}

// timedKV gives every key-value request a deadline.
type timedKV struct{ pb.KVClient }

func (k timedKV) Range(ctx context.Context, r *pb.RangeRequest, o ...grpc.CallOption) (*pb.RangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return k.KVClient.Range(ctx, r, o...)
}

func (k timedKV) Put(ctx context.Context, r *pb.PutRequest, o ...grpc.CallOption) (*pb.PutResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return k.KVClient.Put(ctx, r, o...)
}

func (k timedKV) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest, o ...grpc.CallOption) (*pb.DeleteRangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return k.KVClient.DeleteRange(ctx, r, o...)
}

func (k timedKV) Txn(ctx context.Context, r *pb.TxnRequest, o ...grpc.CallOption) (*pb.TxnResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return k.KVClient.Txn(ctx, r, o...)
}
