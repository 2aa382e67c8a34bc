package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	prefix       = "/move/"
	lastKey      = prefix + "last"
	writers      = 4
	writePause   = 20 * time.Millisecond
	writeTimeout = 10 * time.Second
	leaseSeconds = 30
)

// Each key is written once, so the events must equal the keys at the end.
type change struct {
	revision   int64
	key, value string
	lease      clientv3.LeaseID
}

func observe(client *clientv3.Client, times *os.File) {
	ctx := context.Background()
	running, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	events, results := make(chan []change), make(chan []change)
	begin := must(client.Get(ctx, lastKey)).Header.Revision
	go func() { events <- watch(client, begin+1) }()
	var renewals sync.WaitGroup
	for range writers {
		lease := must(client.Grant(ctx, leaseSeconds)).ID
		renewals.Go(func() { renew(running, client, lease) })
		go func() { results <- write(running, client, lease, times) }()
	}
	var acknowledged []change
	for range writers {
		acknowledged = append(acknowledged, <-results...)
	}
	renewals.Wait()
	end := must(client.Put(ctx, lastKey, "")).Header.Revision
	watched := <-events
	for _, write := range acknowledged {
		at, found := slices.BinarySearchFunc(watched, write, func(a, b change) int { return int(a.revision - b.revision) })
		if !found || watched[at] != write {
			log.Fatalf("the watch has missed the acknowledged write %v", write)
		}
	}
	for _, endpoint := range client.Endpoints() {
		if keys := stored(connect([]string{endpoint}), end); !slices.Equal(keys, watched) {
			log.Fatalf("the %d keys of %s differ from the %d events", len(keys), endpoint, len(watched))
		}
	}
	fmt.Println("no write, event or lease was lost")
}

// write returns the acknowledged writes.
func write(running context.Context, client *clientv3.Client, lease clientv3.LeaseID, times *os.File) (done []change) {
	for running.Err() == nil {
		key, value := prefix+rand.Text(), rand.Text()
		ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
		if response, err := client.Put(ctx, key, value, clientv3.WithLease(lease)); err == nil {
			done = append(done, change{response.Header.Revision, key, value, lease})
			must(fmt.Fprintf(times, "%.3f\n", float64(time.Now().UnixMilli())/1e3))
		}
		cancel()
		time.Sleep(writePause)
	}
	return done
}

func renew(running context.Context, client *clientv3.Client, lease clientv3.LeaseID) {
	for range must(client.KeepAlive(running, lease)) {
	}
	if running.Err() == nil {
		log.Fatalf("lease %x has ended", lease)
	}
	must(client.KeepAliveOnce(context.Background(), lease))
}

// watch returns the events up to lastKey.
func watch(client *clientv3.Client, from int64) (seen []change) {
	for response := range client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithRev(from)) {
		for _, event := range must(response.Events, response.Err()) {
			kv := event.Kv
			seen = append(seen, change{kv.ModRevision, string(kv.Key), string(kv.Value), clientv3.LeaseID(kv.Lease)})
			if string(kv.Key) == lastKey {
				return seen
			}
		}
	}
	log.Fatal("the watch has ended")
	return nil
}

func stored(member *clientv3.Client, revision int64) (keys []change) {
	order := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortAscend)
	for _, kv := range must(member.Get(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithRev(revision), order)).Kvs {
		keys = append(keys, change{kv.ModRevision, string(kv.Key), string(kv.Value), clientv3.LeaseID(kv.Lease)})
	}
	return keys
}
