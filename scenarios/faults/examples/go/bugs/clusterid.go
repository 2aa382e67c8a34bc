package main

import (
	"context"
	"crypto/rand"
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const clusterIDKey = "/clusterid/id"

// runClusterID has three nodes report their membership under the installation's
// permanent ID, which they create when it is missing.
//
// Bug: a failed read is taken for a missing key, and a new ID is written over
// the old. The twin passes the error on, and only ever creates the key.
func runClusterID(ctx context.Context, cli *clientv3.Client, fixed bool) {
	load := loadClusterID
	if fixed {
		load = loadClusterIDStrict
	}
	instances(3, func(name string) {
		retry(ctx, name, func() error {
			_, err := createClusterID(ctx, cli)
			return err
		})
		var joined string
		every(ctx, 500*time.Millisecond, name, func() error {
			id, err := load(ctx, cli)
			if err != nil || id == joined {
				return err
			}
			if err := put(ctx, cli, "/clusterid/members/"+name, id); err != nil {
				return err
			}
			joined = id
			log.Printf("%s: member of %s", name, id)
			return nil
		})
	})
}

// createClusterID sets the ID unless there is one, and returns the one in force.
func createClusterID(ctx context.Context, cli *clientv3.Client) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	id := rand.Text()
	resp, err := cli.Txn(ctx).If(createdAt(clusterIDKey, 0)).
		Then(clientv3.OpPut(clusterIDKey, id)).
		Else(clientv3.OpGet(clusterIDKey)).Commit()
	if err != nil {
		return "", err
	}
	if !resp.Succeeded {
		id = string(resp.Responses[0].GetResponseRange().Kvs[0].Value)
	}
	return id, nil
}

func loadClusterID(ctx context.Context, cli *clientv3.Client) (string, error) {
	if resp, err := get(ctx, cli, clusterIDKey); err == nil && len(resp.Kvs) > 0 {
		return string(resp.Kvs[0].Value), nil
	}
	id := rand.Text()
	return id, put(ctx, cli, clusterIDKey, id)
}

func loadClusterIDStrict(ctx context.Context, cli *clientv3.Client) (string, error) {
	resp, err := get(ctx, cli, clusterIDKey)
	if err != nil {
		return "", err
	}
	if len(resp.Kvs) == 0 {
		return createClusterID(ctx, cli)
	}
	return string(resp.Kvs[0].Value), nil
}
