// Publishes a status under a lease with etcd's Go client.
//
// The old release does not log in again after one failed login, or after a
// change to users or roles has made its token old:
// https://github.com/etcd-io/etcd/pull/13262
// https://github.com/etcd-io/etcd/pull/13308
package main

import (
	"log"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"libraries/internal/cluster"
)

func main() {
	client := cluster.Connect()
	for {
		log.Print("the registration ended: ", publish(client))
		time.Sleep(cluster.RetryPause)
	}
}

func publish(client *clientv3.Client) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(3))
	if err != nil {
		return err
	}
	defer session.Orphan()
	for {
		if err := cluster.PutTime(client, "/services/web/1", clientv3.WithLease(session.Lease())); err != nil {
			return err
		}
		time.Sleep(cluster.WriteInterval)
	}
}
