// Command bugs runs one of eight small etcd services. Each has one client bug
// that shows only when etcd has faults, and a twin without it.
//
//	ETCD_ENDPOINTS=host:port,... bugs NAME [fixed]
package main

import (
	"context"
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
	"backup":    runBackup,
	"clusterid": runClusterID,
	"meter":     runMeter,
	"queue":     runQueue,
	"registry":  runRegistry,
	"routes":    runRoutes,
	"scheduler": runScheduler,
	"shards":    runShards,
}

func main() {
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	args := os.Args[1:]
	fixed := len(args) == 2 && args[1] == "fixed"
	if (len(args) != 1 && !fixed) || programs[args[0]] == nil {
		log.Fatalf("usage: bugs %s [fixed]", strings.Join(slices.Sorted(maps.Keys(programs)), "|"))
	}
	endpoints := os.Getenv("ETCD_ENDPOINTS")
	if endpoints == "" {
		log.Fatal("ETCD_ENDPOINTS is not set")
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()

	var cli *clientv3.Client
	err := retry(ctx, "connect", func() (err error) {
		cli, err = clientv3.New(clientv3.Config{
			Endpoints:            strings.Split(endpoints, ","),
			DialKeepAliveTime:    10 * time.Second,
			DialKeepAliveTimeout: 3 * time.Second,
		})
		return err
	})
	if err != nil {
		return
	}
	defer cli.Close()

	done := make(chan struct{})
	go func() {
		defer close(done)
		programs[args[0]](ctx, cli, fixed)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(callTimeout):
	}
}
