// Uses the recipes of etcd's Go client in a way that survives faults.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	ttlSeconds  = 3
	callTimeout = 2 * time.Second
	pause       = 500 * time.Millisecond
	// After a restore from a snapshot, a watch can wait for a revision that is
	// far ahead, and reports no error. So no watch lasts longer than this.
	watchTimeout = 10 * time.Second
)

// A worker runs one round with a live session. After an error, it gets a new session.
type worker func(session *concurrency.Session, name string) error

func main() {
	recipes := map[string][]worker{
		"mutex":     {lock, lock},
		"election":  {lead, lead, observe},
		"endpoints": {announce, announce, discover},
	}
	recipes["all"] = slices.Concat(recipes["mutex"], recipes["election"], recipes["endpoints"])
	if len(os.Args) != 2 || recipes[os.Args[1]] == nil {
		log.Fatal("usage: correct mutex|election|endpoints|all")
	}
	endpoints := os.Getenv("ETCD_ENDPOINTS")
	if endpoints == "" {
		log.Fatal("ETCD_ENDPOINTS is not set")
	}
	config := clientv3.Config{
		Endpoints:   strings.Split(endpoints, ","),
		Username:    os.Getenv("ETCD_USERNAME"),
		Password:    os.Getenv("ETCD_PASSWORD"),
		DialTimeout: callTimeout,
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for index, work := range recipes[os.Args[1]] {
		name := fmt.Sprintf("worker-%d", index+1)
		go func() {
			for {
				log.Printf("%s starts over: %v", name, runSession(config, work, name))
				time.Sleep(pause)
			}
		}()
	}
	<-ctx.Done()
}

func runSession(config clientv3.Config, work worker, name string) error {
	// A stream keeps the token that it was opened with. A new client leaves no
	// stream with an expired token behind.
	client, err := clientv3.New(config)
	if err != nil {
		return err
	}
	defer client.Close()

	// Without this option, a watch on a member that is cut off stays silent.
	ctx := clientv3.WithRequireLeader(client.Ctx())
	// NewSession has no time limit for its own grant.
	grantCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	lease, err := client.Grant(grantCtx, ttlSeconds)
	if err != nil {
		return err
	}
	session, err := concurrency.NewSession(client,
		concurrency.WithContext(ctx), concurrency.WithLease(lease.ID), concurrency.WithTTL(ttlSeconds))
	if err != nil {
		return err
	}
	// This also frees a lock that a call with an unknown outcome has taken.
	defer session.Close()

	for {
		if err := work(session, name); err != nil {
			return err
		}
		select {
		case <-session.Done():
			return concurrency.ErrSessionExpired
		case <-time.After(pause):
		}
	}
}

func within(session *concurrency.Session, limit time.Duration, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(session.Ctx(), limit)
	defer cancel()
	return call(ctx)
}
