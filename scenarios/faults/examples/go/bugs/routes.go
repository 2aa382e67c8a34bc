package main

import (
	"context"
	"crypto/rand"
	"log"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const routesBackends = "/routes/backends/"

// runRoutes rolls backends in and out while a proxy follows them with a watch
// and publishes the table that it routes by.
//
// Bug: when the watch ends (compaction, lost leader) the proxy opens a new one
// from the present and misses what lay between. The twin lists again first.
func runRoutes(ctx context.Context, cli *clientv3.Client, fixed bool) {
	p := &proxy{cli: cli}
	var wg sync.WaitGroup
	wg.Go(func() { every(ctx, 500*time.Millisecond, "deploy", func() error { return rollBackends(ctx, cli) }) })
	wg.Go(func() { every(ctx, 500*time.Millisecond, "publish", func() error { return p.publish(ctx) }) })
	defer wg.Wait()

	var from int64
	list := func() (err error) {
		from, err = p.list(ctx)
		return err
	}
	retry(ctx, "list", list)
	for ctx.Err() == nil {
		p.follow(ctx, from)
		sleep(ctx, retryDelay)
		if fixed {
			retry(ctx, "list", list)
		} else {
			from = 0
		}
	}
}

// rollBackends adds a backend, or retires the oldest if there are over five.
func rollBackends(ctx context.Context, cli *clientv3.Client) error {
	resp, err := get(ctx, cli, routesBackends, clientv3.WithPrefix(),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
	if err != nil {
		return err
	}
	if len(resp.Kvs) > 5 {
		_, err := del(ctx, cli, string(resp.Kvs[0].Key))
		return err
	}
	id := rand.Text()[:8]
	return put(ctx, cli, routesBackends+id, id+":8080")
}

type proxy struct {
	cli *clientv3.Client

	mu       sync.Mutex
	backends map[string]string
}

// list replaces the table and returns the revision to watch from.
func (p *proxy) list(ctx context.Context) (int64, error) {
	resp, err := get(ctx, p.cli, routesBackends, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.backends = make(map[string]string)
	for _, kv := range resp.Kvs {
		p.backends[string(kv.Key)] = string(kv.Value)
	}
	return resp.Header.Revision + 1, nil
}

// follow applies changes to the table until the watch ends.
func (p *proxy) follow(ctx context.Context, from int64) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	for resp := range p.cli.Watch(ctx, routesBackends, clientv3.WithPrefix(), clientv3.WithRev(from)) {
		if err := resp.Err(); err != nil {
			log.Printf("watch: %v", err)
			return
		}
		p.mu.Lock()
		for _, ev := range resp.Events {
			if ev.Type == clientv3.EventTypeDelete {
				delete(p.backends, string(ev.Kv.Key))
			} else {
				p.backends[string(ev.Kv.Key)] = string(ev.Kv.Value)
			}
		}
		p.mu.Unlock()
	}
}

// publish brings the proxy's status key in line with its table.
func (p *proxy) publish(ctx context.Context) error {
	key := "/routes/active/" + processID
	cur, err := get(ctx, p.cli, key)
	if err != nil {
		return err
	}
	p.mu.Lock()
	table := strings.Join(slices.Sorted(maps.Values(p.backends)), ",")
	p.mu.Unlock()

	var published string
	var rev int64
	if len(cur.Kvs) > 0 {
		published, rev = string(cur.Kvs[0].Value), cur.Kvs[0].ModRevision
	}
	if table == published {
		return nil
	}
	log.Printf("routing to %s", table)
	_, err = txn(ctx, p.cli, modifiedAt(key, rev), clientv3.OpPut(key, table))
	return err
}
