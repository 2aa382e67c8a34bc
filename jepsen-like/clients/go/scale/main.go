// Scale creates and updates the pods of a Kubernetes cluster, and checks every event and a paginated list.
//
// Usage: scale NODES ENDPOINTS
package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	prefix          = "/registry/pods/"
	nodesMax        = 99_999
	podsPerNode     = 30
	watchersPerNode = 2
	versions        = 2
	podBytes        = 4000
	writers         = 64
	pageSize        = 500
	patience        = 15 * time.Minute
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: scale NODES ENDPOINTS")
	}
	nodes, err := strconv.Atoi(os.Args[1])
	if err != nil || nodes < 1 || nodes > nodesMax {
		log.Fatalf("NODES must be a number from 1 to %d", nodesMax)
	}
	var members []*clientv3.Client
	for endpoint := range strings.SplitSeq(os.Args[2], ",") {
		member, err := clientv3.NewFromURL(endpoint)
		check(err)
		members = append(members, member)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	var watching, writing errgroup.Group
	for watcher := range nodes * watchersPerNode {
		node := watcher / watchersPerNode
		responses := members[watcher%len(members)].Watch(ctx, folder(node), clientv3.WithPrefix())
		watching.Go(func() error { return follow(responses, node) })
	}
	writing.SetLimit(writers)
	for node := range nodes {
		writing.Go(func() error { return write(ctx, members[node%len(members)], node) })
	}
	check(writing.Wait())
	check(watching.Wait())
	for _, member := range members {
		check(list(ctx, member, nodes*podsPerNode))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func folder(node int) string   { return fmt.Sprintf("%s%05d/", prefix, node) }
func key(node, pod int) string { return fmt.Sprintf("%s%02d", folder(node), pod) }

func value(key string, version int) string {
	bytes := make([]byte, podBytes)
	rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, key, version))).Read(bytes)
	return string(bytes)
}

func expect(got *mvccpb.KeyValue, key string, version int) error {
	if string(got.Key) != key || got.Version != int64(version) {
		return fmt.Errorf("got version %d of %s, want version %d of %s", got.Version, got.Key, version, key)
	}
	if string(got.Value) != value(key, version) {
		return fmt.Errorf("version %d of %s has a wrong value", version, key)
	}
	return nil
}

// write creates and updates the pods of a node. It retries failed writes, because a slow machine can cause timeouts and
// elections. Each write compares the key's version, so a retry cannot take effect twice.
func write(ctx context.Context, member *clientv3.Client, node int) error {
	for done := 0; done < versions*podsPerNode; {
		pod, version := key(node, done%podsPerNode), done/podsPerNode
		unchanged := clientv3.Compare(clientv3.Version(pod), "=", version)
		_, err := member.Txn(ctx).If(unchanged).Then(clientv3.OpPut(pod, value(pod, version+1))).Commit()
		switch {
		case err == nil:
			done++
		case ctx.Err() != nil:
			return fmt.Errorf("writing %s: %w", pod, err)
		default:
			time.Sleep(time.Second)
		}
	}
	return nil
}

func follow(responses clientv3.WatchChan, node int) error {
	seen := 0
	for response := range responses {
		for _, event := range response.Events {
			if err := expect(event.Kv, key(node, seen%podsPerNode), seen/podsPerNode+1); err != nil {
				return err
			}
			seen++
		}
		if response.Err() != nil || seen == versions*podsPerNode {
			return response.Err()
		}
	}
	return fmt.Errorf("a watch of %s ended after %d events", folder(node), seen)
}

func list(ctx context.Context, member *clientv3.Client, pods int) error {
	toEnd := clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix))
	for from, seen := prefix, 0; seen < pods; {
		page, err := member.Get(ctx, from, toEnd, clientv3.WithLimit(pageSize))
		if err != nil {
			return err
		}
		if page.Count != int64(pods-seen) {
			return fmt.Errorf("got %d keys from %q on, want %d", page.Count, from, pods-seen)
		}
		for _, pod := range page.Kvs {
			if err := expect(pod, key(seen/podsPerNode, seen%podsPerNode), versions); err != nil {
				return err
			}
			from, seen = string(pod.Key)+"\x00", seen+1
		}
	}
	return nil
}
