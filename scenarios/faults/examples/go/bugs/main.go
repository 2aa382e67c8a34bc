// Command bugs holds eight small etcd services, each with one typical client
// bug. "bugs NAME" runs a service with its bug, "bugs NAME fixed" without.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

var programs = map[string]func(ctx context.Context, cli *clientv3.Client, fixed bool){
	"invoices":  invoices,
	"jobs":      jobs,
	"meter":     meter,
	"registry":  registry,
	"releases":  releases,
	"routes":    routes,
	"scheduler": scheduler,
	"tenants":   tenants,
}

// self names this process. It is different on every start.
var self = strings.ToLower(rand.Text()[:10])

func main() {
	args := os.Args[1:]
	fixed := len(args) == 2 && args[1] == "fixed"
	if (len(args) != 1 && !fixed) || programs[args[0]] == nil {
		log.Fatalf("usage: bugs NAME [fixed], where NAME is one of %v", slices.Sorted(maps.Keys(programs)))
	}
	endpoints := os.Getenv("ETCD_ENDPOINTS")
	if endpoints == "" {
		log.Fatal("ETCD_ENDPOINTS is not set")
	}
	cli, err := clientv3.New(clientv3.Config{
		Endpoints:            strings.Split(endpoints, ","),
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer cli.Close()
	cli.KV = clientv3.NewKVFromKVClient(timedKV{clientv3.RetryKVClient(cli)}, cli)

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		programs[args[0]](ctx, cli, fixed)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(requestTimeout):
	}
}
