// Releases publishes configuration bundles and points a "current" key at the
// newest one. A janitor deletes every bundle but the current one.
//
// Bug: to save a round trip, the janitor reads the pointer with a serializable
// read, which a lagging or cut-off member answers with an old value.
// Harm: it deletes the live bundle, and the pointer leads nowhere.
// Source: general knowledge.

package main

import (
	"context"
	"fmt"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	bundles       = "/releases/bundles/"
	currentBundle = "/releases/current"
)

func releases(ctx context.Context, cli *clientv3.Client, fixed bool) {
	go publishBundles(ctx, cli)
	for sleep(ctx, 300*time.Millisecond) {
		if err := sweepBundles(ctx, cli, fixed); err != nil {
			log.Print("sweep: ", err)
		}
	}
}

// sweepBundles lists before it reads the pointer. A bundle is current from the
// moment it exists and never again once replaced, so a listed bundle that is
// not current afterwards is garbage for good.
func sweepBundles(ctx context.Context, cli *clientv3.Client, fixed bool) error {
	list, err := cli.Get(ctx, bundles, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return err
	}
	var opts []clientv3.OpOption
	if !fixed {
		opts = append(opts, clientv3.WithSerializable())
	}
	current, err := cli.Get(ctx, currentBundle, opts...)
	if err != nil || len(current.Kvs) == 0 {
		return err
	}
	for _, kv := range list.Kvs {
		if key := string(kv.Key); key != string(current.Kvs[0].Value) {
			if _, err := cli.Delete(ctx, key); err != nil {
				return err
			}
			log.Print("deleted ", key)
		}
	}
	return nil
}

func publishBundles(ctx context.Context, cli *clientv3.Client) {
	for n := 1; sleep(ctx, 700*time.Millisecond); n++ {
		key := fmt.Sprintf("%s%s-%d", bundles, self, n)
		_, err := cli.Txn(ctx).Then(
			clientv3.OpPut(key, fmt.Sprintf("build=%d", n)),
			clientv3.OpPut(currentBundle, key),
		).Commit()
		if err != nil {
			log.Print("publish: ", err)
			continue
		}
		log.Print("published ", key)
	}
}
